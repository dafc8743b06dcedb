import { Store } from "./store";

const KEY = "sluice.theme";

/** `system`, `light` or `dark`. */
export const theme = new Store(localStorage.getItem(KEY) ?? "system");
/** Changes whenever the colours do, so that canvases are redrawn. */
export const paletteVersion = new Store(0);

const repaint = () => paletteVersion.set(paletteVersion.value + 1);

document.documentElement.dataset.theme = theme.value;
matchMedia("(prefers-color-scheme: dark)").addEventListener("change", repaint);
theme.listeners.add((value) => {
  localStorage.setItem(KEY, value);
  document.documentElement.dataset.theme = value;
  repaint();
});
