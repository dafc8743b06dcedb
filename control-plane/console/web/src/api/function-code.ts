// Reads and writes the zip archives of functions.
import { base64Decode } from "@bufbuild/protobuf/wire";
import { Functions } from "@gen/admin/v1/function_pb";
import type { FunctionCode } from "@gen/model/v1/function_pb";
import { BlobReader, BlobWriter, TextReader, Uint8ArrayWriter, ZipReader, ZipWriter, configure, type Entry } from "@zip.js/zip.js/lib/zip-core.js";
import { RpcError, chunks, stream } from "./rpc";

/** Larger files are neither unpacked nor shown. */
const TEXT_BYTES_MAX = 1 << 20;
const SYMBOLIC_LINK = 0o12;

configure({ useWebWorkers: false });

export async function downloadCode({ sha256, zipFile }: FunctionCode, signal?: AbortSignal): Promise<Blob> {
  const parts = sha256 ? (await stream(Functions.method.downloadCode, [{ sha256 }], signal)).map((reply) => reply.chunk) : [base64Decode(zipFile)];
  return new Blob(parts as BlobPart[]);
}

export async function uploadCode(archive: Blob): Promise<FunctionCode> {
  const [reply] = await stream(Functions.method.uploadCode, (await chunks(archive)).map((chunk) => ({ chunk })));
  if (!reply?.code) throw new RpcError("The archive is empty");
  return reply.code;
}

export function listEntries(archive: Blob): Promise<Entry[]> {
  return new ZipReader(new BlobReader(archive)).getEntries();
}

/** Returns `null` for an entry that is not a small UTF-8 file. */
export async function readText(entry: Entry): Promise<string | null> {
  if (entry.directory || entry.uncompressedSize > TEXT_BYTES_MAX || entry.externalFileAttributes >>> 28 === SYMBOLIC_LINK) return null;
  const bytes = await entry.getData(new Uint8ArrayWriter());
  try {
    return bytes.includes(0) ? null : new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(bytes);
  } catch {
    return null;
  }
}

/** Returns an archive of `entries` with `edits`, in which `null` deletes a file. Every file retains its mode. */
export async function pack(entries: Entry[], edits: ReadonlyMap<string, string | null>): Promise<Blob> {
  const writer = new ZipWriter(new BlobWriter());
  for (const entry of entries) {
    const { filename, directory, externalFileAttributes, versionMadeBy, lastModDate } = entry;
    const edited = edits.get(filename);
    if (edited === null) continue;
    const content = entry.directory ? undefined : edited === undefined ? new BlobReader(await entry.getData(new BlobWriter())) : new TextReader(edited);
    await writer.add(filename, content, { directory, externalFileAttributes, versionMadeBy, lastModDate });
  }
  for (const [filename, text] of edits) {
    if (text === null || entries.some((entry) => entry.filename === filename)) continue;
    await writer.add(filename, new TextReader(text), { executable: filename === "bootstrap" });
  }
  return writer.close();
}
