// Runs in the head of every page of the manual, before the body exists.
import "../styles/manual.css";

/** Applies the theme that was chosen in the console. */
function applyTheme() {
  try {
    document.documentElement.dataset.theme = localStorage.getItem("sluice.theme") ?? "system";
  } catch {
    // The browser blocks storage for this site, so the system's theme applies.
  }
}

/** Leaves a page that has moved. The URL's fragment is preserved if the new page has such a heading. */
function redirect(url: string, fragments: string[]) {
  const target = new URL(url, location.href);
  if (fragments.some((id) => `#${encodeURIComponent(id)}` === location.hash)) target.hash = location.hash;
  location.replace(target);
}

function setUpSidebar() {
  const sidebar = document.querySelector(".sidebar");
  const menu = sidebar?.querySelector<HTMLElement>(".menu-button");
  if (!sidebar || !menu) return;
  const setOpen = (isOpen: boolean) => menu.setAttribute("aria-expanded", String(sidebar.classList.toggle("open", isOpen)));
  menu.addEventListener("click", () => setOpen(!sidebar.classList.contains("open")));
  document.addEventListener("keydown", (event) => {
    if (event.key === "Escape" && sidebar.classList.contains("open")) {
      setOpen(false);
      menu.focus();
    } else if (event.key === "k" && (event.ctrlKey || event.metaKey)) {
      event.preventDefault();
      const input = document.querySelector<HTMLInputElement>("input[type=search]");
      input?.focus();
      input?.select();
    }
  });

  // The console's Content-Security-Policy forbids submitting forms.
  const form = sidebar.querySelector("form");
  form?.addEventListener("submit", (event) => {
    event.preventDefault();
    location.assign(`${form.action}?${new URLSearchParams({ q: String(new FormData(form).get("q")) })}`);
  });

  // `scrollIntoView` would also move the starting point of the Tab key past the skip link.
  const [list, current] = [sidebar.querySelector("nav"), sidebar.querySelector("[aria-current]")];
  if (list && current) list.scrollTop = current.getBoundingClientRect().top - list.getBoundingClientRect().top - list.clientHeight / 2;
}

applyTheme();
const { movedTo, fragments = "" } = document.documentElement.dataset;
if (movedTo) redirect(movedTo, fragments.split(" "));
else document.addEventListener("DOMContentLoaded", setUpSidebar);
