import type { JsonObject } from "@bufbuild/protobuf";
import { Trash2, type IconNode } from "lucide";
import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { remove, type Item, type KindName } from "../api/documents";
import { canWrite } from "../api/session";
import { useAction } from "../lib/query";
import { navigate } from "../lib/router";
import { Button, type Parent } from "../ui/basics";
import { Dialog } from "../ui/dialog";
import { notify } from "../ui/toasts";
import { Fields, Form, RemainingError } from "./form";

interface ActionProps extends Parent {
  label: string;
  /** The title of the dialog. Default: the label. */
  title?: string;
  /** The text of the button that opens the dialog. Default: the label. */
  caption?: string;
  description?: ComponentChildren;
  icon?: IconNode;
  variant?: "primary" | "danger";
  initial?: JsonObject;
  /** The action changes nothing, so viewers see it too. */
  forViewers?: boolean;
  run: (values: JsonObject) => Promise<unknown>;
}

function ActionDialog({ label, title = label, description, variant = "primary", initial = {}, run, onClose, children }: ActionProps & { onClose: () => void }) {
  const [draft, setDraft] = useState(initial);
  // The action applies to the object that was shown when the dialog opened, even if the page reloads its data.
  const [perform] = useState(() => run);
  const action = useAction();
  return (
    <Dialog title={title} onClose={onClose}>
      <Form draft={draft} setDraft={setDraft} error={action.error} isNew onSubmit={() => action.run(() => perform(draft).then(onClose))}>
        {description && <p>{description}</p>}
        {children && <Fields>{children}</Fields>}
        <RemainingError error={action.error} />
        <div class="row end">
          <Button onClick={onClose}>Cancel</Button>
          <Button submit variant={variant} busy={action.busy}>{label}</Button>
        </div>
      </Form>
    </Dialog>
  );
}

/** A button that runs an action after a confirmation. `children` are the fields of its dialog. */
export function ActionButton(props: ActionProps) {
  const [isOpen, setOpen] = useState(false);
  if (!canWrite() && !props.forViewers) return null;
  return (
    <>
      <Button icon={props.icon} variant={props.variant} label={props.caption && props.label} onClick={() => setOpen(true)}>{props.caption ?? props.label}</Button>
      {isOpen && <ActionDialog {...props} onClose={() => setOpen(false)} />}
    </>
  );
}

/** Deletes a document and then opens `after`. */
export function DeleteButton<K extends KindName>({ item, name, after, consequence, children }: Parent & { item: Item<K>; name: string; after: string; consequence?: string }) {
  const run = async () => {
    await remove(item);
    navigate(after);
    notify(`Deleted ${name}`);
  };
  return <ActionButton label="Delete" title={`Delete ${name}?`} description={`${consequence ?? ""} This cannot be undone.`} icon={Trash2} variant="danger" run={run}>{children}</ActionButton>;
}
