// Navigation without page loads. Every view has a URL.
import type { ComponentChildren } from "preact";
import { useEffect, useState } from "preact/hooks";
import type { CatalogApi, CatalogGuide } from "@gen/portal/v1/portal_pb";

export function navigate(url: string) {
  history.pushState(null, "", url);
  dispatchEvent(new PopStateEvent("popstate"));
  scrollTo(0, 0);
}

export function useLocation(): URL {
  const [, setHref] = useState(location.href);
  useEffect(() => {
    const update = () => setHref(location.href);
    addEventListener("popstate", update);
    return () => removeEventListener("popstate", update);
  }, []);
  return new URL(location.href);
}

export function apiPath(api: CatalogApi): string {
  return `/apis/${api.apiId}/${api.stage}`;
}

export function guidePath(guide: CatalogGuide): string {
  return `/guides/${guide.slug}`;
}

export function Link(props: { to: string; class?: string; current?: boolean; children: ComponentChildren }) {
  function follow(event: MouseEvent) {
    if (event.button !== 0 || event.metaKey || event.ctrlKey || event.shiftKey || event.altKey) return;
    event.preventDefault();
    navigate(props.to);
  }
  return (
    <a href={props.to} class={props.class} aria-current={props.current ? "page" : undefined} onClick={follow}>
      {props.children}
    </a>
  );
}
