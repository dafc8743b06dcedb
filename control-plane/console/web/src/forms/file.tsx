import { Field, type FieldProps } from "./form";

/** Chooses a file. The draft holds only JSON, so the file goes to `onChange`. */
export function FileInput({ accept, required, onChange, ...field }: FieldProps & { accept: string; required?: boolean; onChange: (file?: File) => void }) {
  return (
    <Field wide {...field}>
      {(attributes) => <input {...attributes} type="file" accept={accept} required={required} onChange={(event) => onChange(event.currentTarget.files?.[0])} />}
    </Field>
  );
}
