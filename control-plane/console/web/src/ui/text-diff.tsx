import { structuredPatch } from "diff";
import { useMemo } from "preact/hooks";

const TIMEOUT_MS = 2000;

/** Shows the lines that differ between two texts, with some context. */
export function TextDiff({ label, before, after }: { label: string; before: string; after: string }) {
  const patch = useMemo(() => structuredPatch("", "", before && `${before}\n`, after && `${after}\n`, "", "", { context: 3, timeout: TIMEOUT_MS }), [before, after]);
  if (!patch) return <p class="muted">There are too many differences to show.</p>;
  if (patch.hunks.length === 0) return <p class="muted">No changes.</p>;
  return (
    <div class="diff" role="group" aria-label={label} tabIndex={0}>
      {patch.hunks.map((hunk) => (
        <>
          <div class="hunk">Line {hunk.newStart}</div>
          {hunk.lines.map((line) => <div class={line.startsWith("+") ? "added" : line.startsWith("-") ? "removed" : ""}>{line}</div>)}
        </>
      ))}
    </div>
  );
}
