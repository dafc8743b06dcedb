// The inline editor for a function's code.
import type { FunctionCode } from "@gen/model/v1/function_pb";
import { Download, FileCode, FilePlus, Trash2, Upload } from "lucide";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { toItem, update, type Item } from "../../api/documents";
import { downloadCode, listEntries, pack, readText, uploadCode } from "../../api/function-code";
import { canWrite } from "../../api/session";
import { ActionButton } from "../../forms/action-button";
import { Text } from "../../forms/controls";
import { FileInput } from "../../forms/file";
import { download } from "../../lib/download";
import { plural } from "../../lib/format";
import { useAction, useQuery } from "../../lib/query";
import { useParameter, useUnsavedWarning } from "../../lib/router";
import { Button, Card, Dropdown } from "../../ui/basics";
import { CodeEditor } from "../../ui/on-demand";
import { Empty, ErrorNotice, Loaded } from "../../ui/states";
import { notify } from "../../ui/toasts";

type FunctionProps = { item: Item<"function"> };

const ARCHIVE_BYTES_MAX = 10n << 20n;
const NO_EDITS: ReadonlyMap<string, string | null> = new Map();

const languageOf = (file: string) => (/\.[cm]?js$/.test(file) ? "javascript" : file.endsWith(".py") ? "python" : file.endsWith(".json") ? "json" : "text");

function Editor({ item, code }: FunctionProps & { code: FunctionCode }) {
  const [edits, setEdits] = useState(NO_EDITS);
  const [handler, setHandler] = useState<string>();
  const isDirty = edits.size > 0 || handler !== undefined;
  // The function as it was before the first edit. Saving fails if it has changed since.
  const [base, setBase] = useState({ item, code });
  useLayoutEffect(() => {
    if (!isDirty && item.version > base.item.version) setBase({ item, code });
  }, [item, isDirty]);
  useUnsavedWarning(isDirty);
  const digest = base.code.sha256 || base.code.zipFile;
  const archive = useQuery([digest], async (signal) => listEntries(await downloadCode(base.code, signal)));
  const entries = archive.data ?? [];
  const stored = entries.filter((entry) => !entry.directory).map((entry) => entry.filename);
  const files = [...new Set([...stored, ...edits.keys()])].filter((name) => edits.get(name) !== null).sort();
  const [requested, setFile] = useParameter("file");
  const handlerModule = item.value.handler.replace(/\.[^.]*$/, ".");
  const file = files.find((name) => name === requested) ?? files.find((name) => name.startsWith(handlerModule)) ?? files[0] ?? "";
  const entry = entries.find(({ filename }) => filename === file);
  const original = useQuery([digest, file, Boolean(entry)], async () => (entry ? readText(entry) : ""));
  const edit = (name: string, text: string | null) => setEdits((current) => new Map(current).set(name, text));
  const action = useAction();

  const reset = () => {
    setEdits(NO_EDITS);
    setHandler(undefined);
  };
  const save = async () => {
    if (!isDirty) return notify("No changes to save");
    const reply = await update(base.item, { handler: handler ?? base.item.value.handler, code: edits.size > 0 ? await uploadCode(await pack(entries, edits)) : base.code });
    notify("Saved", reply.diagnostics);
    const saved = toItem("function", reply.results[0]);
    setBase({ item: saved, code: saved.value.code ?? code });
    reset();
  };
  const addFile = async (name: string) => {
    if (files.includes(name)) throw new Error(`The file ${name} exists already`);
    edit(name, "");
    setFile(name);
  };
  return (
    <Loaded query={archive}>
      {() => (
        <>
          <label class="field">
            <span class="label">Handler</span>
            <input spellcheck={false} readOnly={!canWrite()} value={handler ?? base.item.value.handler} onInput={(event) => setHandler(event.currentTarget.value)} />
          </label>
          <div class="row">
            <Dropdown aria-label="File" options={files} value={file} onChange={setFile} />
            <ActionButton label="Add file" icon={FilePlus} run={({ name }) => addFile(String(name))}><Text path="name" label="Path of the file" required wide /></ActionButton>
            {canWrite() && files.length > 1 && <Button icon={Trash2} onClick={() => edit(file, null)}>Remove file</Button>}
          </div>
          <Loaded query={original}>
            {(text) =>
              text === null && !edits.has(file) ? (
                <Empty icon={FileCode} title="This file cannot be edited here">It is binary, a link, or larger than 1 MiB.</Empty>
              ) : (
                <CodeEditor key={file} tall label={`Code of ${file}`} language={languageOf(file)} value={edits.get(file) ?? text ?? ""} onChange={canWrite() ? (value) => edit(file, value) : undefined} />
              )
            }
          </Loaded>
          <ErrorNotice error={action.error} />
          {canWrite() && (
            <div class="row">
              <Button variant="primary" busy={action.busy} onClick={() => action.run(save)}>Save</Button>
              {isDirty && <Button variant="quiet" onClick={() => { reset(); action.clear(); }}>Discard</Button>}
              <span class="muted">{edits.size > 0 ? `Unsaved changes in ${plural(edits.size, "file")}` : isDirty ? "Unsaved handler" : "Saved code takes effect immediately, without a deployment."}</span>
            </div>
          )}
        </>
      )}
    </Loaded>
  );
}

export function CodeTab({ item }: FunctionProps) {
  const { code, endpoint, functionName } = item.value;
  const file = useRef<File | undefined>(undefined);
  const saving = useAction();
  if (!code) return <Card><Empty icon={FileCode} title="An external server hosts this function">It is invoked at <code>{endpoint}</code>.</Empty></Card>;
  const upload = async () => notify("Code replaced", (await update(item, { code: await uploadCode(file.current ?? new Blob()) })).diagnostics);
  const actions = (
    <>
      {!code.directory && <Button icon={Download} busy={saving.busy} onClick={() => saving.run(async () => download(`${functionName}.zip`, [await downloadCode(code)]))}>Download</Button>}
      <ActionButton label="Upload zip" icon={Upload} description="The archive replaces all of the function's code." run={upload}>
        <FileInput path="code" label="Zip archive" accept=".zip" required onChange={(chosen) => (file.current = chosen)} />
      </ActionButton>
    </>
  );
  return (
    <Card title="Code" actions={actions}>
      <ErrorNotice error={saving.error} />
      {code.directory ? (
        <Empty icon={FileCode} title="The code is on the data nodes">It is in the directory <code>{code.directory}</code>.</Empty>
      ) : code.size > ARCHIVE_BYTES_MAX ? (
        <Empty icon={FileCode} title="The archive is too large for the inline editor">Download it, or upload a new one.</Empty>
      ) : (
        <Editor item={item} code={code} />
      )}
    </Card>
  );
}
