// The operator's logo, icon and colour.
import type { Catalog } from "@gen/portal/v1/portal_pb";

type Rgb = number[];

function luminance(color: Rgb): number {
  const [red = 0, green = 0, blue = 0] = color.map((value) => (value <= 10 ? value / 3294.6 : ((value / 255 + 0.055) / 1.055) ** 2.4));
  return 0.2126 * red + 0.7152 * green + 0.0722 * blue;
}

/** Mixes `color` with black (0) or white (255) until its luminance is acceptable. */
function adjust(color: Rgb, target: number, isReadable: (luminance: number) => boolean): string {
  if (isReadable(luminance(color))) return `rgb(${color.map(Math.round).join(" ")})`;
  return adjust(color.map((value) => value + (target - value) * 0.03), target, isReadable);
}

export function applyBranding({ accentColor, favicon }: Catalog) {
  if (favicon) document.querySelector("link[rel=icon]")?.setAttribute("href", favicon);
  if (!/^#[\da-f]{6}$/i.test(accentColor)) return;
  const color = [1, 3, 5].map((start) => parseInt(accentColor.slice(start, start + 2), 16));
  const { style } = document.documentElement;
  style.setProperty("--brand", accentColor);
  style.setProperty("--on-brand", luminance(color) > 0.18 ? "#000" : "#fff");
  // These limits give text a contrast of 4.5:1 on every surface of its theme.
  style.setProperty("--accent", `light-dark(${adjust(color, 0, (value) => value <= 0.145)}, ${adjust(color, 255, (value) => value >= 0.3)})`);
  style.setProperty("--accent-soft", "color-mix(in srgb, var(--accent) 8%, var(--surface))");
}

export function Logo({ catalog: { logo, darkLogo } }: { catalog: Catalog }) {
  if (!logo && !darkLogo) return null;
  return (
    <picture>
      {darkLogo && <source srcset={darkLogo} media="(prefers-color-scheme: dark)" />}
      <img src={logo || darkLogo} alt="" />
    </picture>
  );
}
