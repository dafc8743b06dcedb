import { defaultKeymap, history, historyKeymap } from "@codemirror/commands";
import { javascript } from "@codemirror/lang-javascript";
import { json } from "@codemirror/lang-json";
import { python } from "@codemirror/lang-python";
import { HighlightStyle, StreamLanguage, bracketMatching, indentOnInput, syntaxHighlighting } from "@codemirror/language";
import { searchKeymap } from "@codemirror/search";
import { Annotation, EditorState } from "@codemirror/state";
import { EditorView, keymap, lineNumbers } from "@codemirror/view";
import { tags } from "@lezer/highlight";
import { useLayoutEffect, useRef } from "preact/hooks";

const velocity = StreamLanguage.define({
  token(stream) {
    if (stream.match(/^##.*/)) return "comment";
    if (stream.match(/^#\{?[a-z]+\}?/)) return "keyword";
    if (stream.match(/^\$!?\{?[A-Za-z_][\w.]*/)) return "propertyName";
    if (stream.match(/^'[^']*'/)) return "string";
    stream.next();
    return null;
  },
});

const LANGUAGES = { json, javascript, python, velocity: () => velocity, text: () => [] };
export type Language = keyof typeof LANGUAGES;

const highlighting = HighlightStyle.define([
  { tag: [tags.keyword, tags.bool, tags.null], color: "var(--violet)" },
  { tag: [tags.string, tags.regexp], color: "var(--success)" },
  { tag: tags.number, color: "var(--warning)" },
  { tag: [tags.propertyName, tags.function(tags.variableName)], color: "var(--accent)" },
  { tag: tags.comment, color: "var(--text-muted)", fontStyle: "italic" },
]);

const theme = EditorView.theme({
  "&": { fontSize: "13px", maxHeight: "var(--editor-max-height)" },
  "&.cm-focused": { outline: "none" },
  ".cm-scroller": { fontFamily: "var(--font-mono)", lineHeight: "1.55" },
  ".cm-content, .cm-gutter": { minHeight: "var(--editor-min-height)" },
  ".cm-content": { caretColor: "var(--text) !important" },
  ".cm-gutters, .cm-panels": { backgroundColor: "var(--surface-muted)", color: "var(--text-muted)", border: "none" },
  ".cm-button, .cm-textfield": { background: "var(--surface)", color: "var(--text)" },
});

/** When it replaces highlighted text itself, Chromium adds an inline style, which violates the Content-Security-Policy. */
const replaceSelection = EditorView.domEventHandlers({
  beforeinput({ inputType, data }, view) {
    if (inputType !== "insertText" || data === null || view.state.selection.main.empty || view.state.readOnly) return false;
    view.dispatch(view.state.replaceSelection(data), { userEvent: "input.type", scrollIntoView: true });
    return true;
  },
});

/** Marks a change that came from the `value` property instead of the user. */
const fromProperty = Annotation.define<boolean>();

interface CodeEditorProps {
  label: string;
  language: Language;
  value: string;
  /** Without it, the editor is read-only. */
  onChange?: (value: string) => void;
  tall?: boolean;
}

/** Tab moves the focus instead of indenting, so the keyboard is never trapped. Ctrl+] and Ctrl+[ indent. */
export function CodeEditor({ label, language, value, onChange, tall }: CodeEditorProps) {
  const element = useRef<HTMLDivElement>(null);
  const view = useRef<EditorView | null>(null);
  const listener = useRef(onChange);
  listener.current = onChange;

  useLayoutEffect(() => {
    if (!element.current) return;
    // In a shadow root, CodeMirror uses constructed style sheets, which the Content-Security-Policy allows.
    const root = element.current.shadowRoot ?? element.current.attachShadow({ mode: "open" });
    const extensions = [
      [lineNumbers(), history(), bracketMatching(), indentOnInput(), syntaxHighlighting(highlighting), theme, LANGUAGES[language]()],
      keymap.of([...defaultKeymap, ...historyKeymap, ...searchKeymap]),
      EditorView.lineWrapping,
      replaceSelection,
      EditorView.contentAttributes.of({ "aria-label": label, tabindex: "0" }),
      EditorState.readOnly.of(!onChange),
      value.includes("\r\n") && !/(^|[^\r])\n/.test(value) ? EditorState.lineSeparator.of("\r\n") : [],
      EditorView.updateListener.of((update) => {
        const isEdit = update.docChanged && !update.transactions.some((transaction) => transaction.annotation(fromProperty));
        if (isEdit) listener.current?.(update.state.sliceDoc());
      }),
    ];
    const editor = (view.current = new EditorView({ doc: value, extensions, parent: root, root }));
    return () => editor.destroy();
  }, [label, language, !onChange]);

  useLayoutEffect(() => {
    const editor = view.current;
    if (!editor || editor.state.sliceDoc() === value) return;
    editor.dispatch({ changes: { from: 0, to: editor.state.doc.length, insert: value }, annotations: fromProperty.of(true) });
  }, [value]);

  return <div ref={element} class={`code-editor ${tall ? "tall" : ""}`} />;
}
