// One of the operator's guides, beside the list of all.
import { useCallback } from "preact/hooks";
import type { CatalogGuide } from "@gen/portal/v1/portal_pb";
import { request } from "../client";
import { Prose } from "../markdown";
import { guidePath, Link } from "../router";
import { useLoaded, usePortal } from "../state";
import { Heading, Loading, Problem, Sidebar } from "../widgets";

export function GuideView({ guide }: { guide: CatalogGuide }) {
  const { guides } = usePortal().catalog;
  const text = useLoaded(useCallback(async () => (await request(`/api/guides/${guide.slug}`)).text(), [guide]));
  const next = guides[guides.indexOf(guide) + 1];
  return (
    <div class="reference">
      <Sidebar label="Guides">
        {guides.map((one) => <Link key={one.slug} to={guidePath(one)} current={one === guide}>{one.title}</Link>)}
      </Sidebar>
      <main id="content">
        <article class="document">
          <Heading>{guide.title}</Heading>
          <Problem message={text.error} retry={text.reload} />
          {text.value === undefined && !text.error ? <Loading /> : <Prose text={text.value} title={guide.title} />}
          {next && <p class="next">Next: <Link to={guidePath(next)}>{next.title}</Link></p>}
        </article>
      </main>
    </div>
  );
}
