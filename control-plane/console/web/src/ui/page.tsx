import { CircleQuestionMark } from "lucide";
import { createContext, type ComponentChildren } from "preact";
import { useContext, useEffect, useLayoutEffect, useRef } from "preact/hooks";
import { Icon, type Parent } from "./basics";

export type Link = readonly [label: string, href: string];

/** The title of the enclosing page, if a page is shown inside another. */
const OuterTitle = createContext("");

/** The page of the manual that describes the current view: `page` or `page#heading`. */
export const ManualPage = createContext("console");

interface PageProps extends Parent {
  title: string;
  badges?: ComponentChildren;
  description?: ComponentChildren;
  parents?: Link[];
  actions?: ComponentChildren;
}

export function Page({ title, badges, description, parents = [], actions, children }: PageProps) {
  const outer = useContext(OuterTitle);
  const manual = `manual/${useContext(ManualPage).replace(/#|$/, ".html$&")}`;
  const Heading = outer ? "h2" : "h1";
  useEffect(() => {
    if (!outer) document.title = `${title} · Sluice`;
  }, [title, outer]);
  return (
    <div class={`stack ${outer ? "subpage" : "page"}`}>
      <header class="page-header">
        <div>
          {parents.length > 0 && (
            <nav class="breadcrumbs" aria-label={`Parents of ${title}`}>{parents.map(([label, href]) => <a href={href}>{label}</a>)}</nav>
          )}
          <div class="row">
            <Heading>{title}</Heading>{badges}
            {!outer && <a class="button quiet square" href={manual} target="_blank" aria-label="Open the manual" title="Open the manual"><Icon shape={CircleQuestionMark} /></a>}
          </div>
          {description && <p class="muted">{description}</p>}
        </div>
        {actions && <div class="row">{actions}</div>}
      </header>
      <OuterTitle.Provider value={title}>{children}</OuterTitle.Provider>
    </div>
  );
}

/** Links to the sections of a page. `current` is the `href` of the one that is shown. */
export function Tabs({ label, links, current }: { label: string; links: Link[]; current: string }) {
  const element = useRef<HTMLElement>(null);
  // Centres the current tab. `scrollIntoView` would also scroll the page.
  useLayoutEffect(() => {
    const observer = new ResizeObserver(() => {
      const bar = element.current?.getBoundingClientRect();
      const tab = element.current?.querySelector("[aria-current]")?.getBoundingClientRect();
      if (bar && tab) element.current?.scrollBy(tab.left - bar.left - (bar.width - tab.width) / 2, 0);
    });
    if (element.current) observer.observe(element.current);
    return () => observer.disconnect();
  }, [current]);
  return (
    <nav ref={element} class="tabs" aria-label={label}>
      {links.map(([text, href]) => <a key={href} href={href} aria-current={href === current ? "page" : undefined}>{text}</a>)}
    </nav>
  );
}
