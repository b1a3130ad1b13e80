import { durationMs, timestampDate, type Duration, type Timestamp } from "@bufbuild/protobuf/wkt";

export const none = "–";

const numbers = new Intl.NumberFormat("en-US", { maximumFractionDigits: 1 });
const compactNumbers = new Intl.NumberFormat("en-US", { notation: "compact", maximumSignificantDigits: 3 });
const strictUtf8 = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

export const count = (n: number | bigint) => numbers.format(n);
export const compact = (n: number) => compactNumbers.format(n);
export const plural = (n: number | bigint, noun: string) => `${count(n)} ${noun}${Number(n) === 1 ? "" : "s"}`;
export const sum = <T>(items: T[], value: (item: T) => bigint) =>
  items.reduce((total, item) => total + value(item), 0n);

export function bytes(n: number | bigint): string {
  const power = Math.floor(Math.log2(Math.max(1, Number(n))) / 10);
  return `${count(Number(n) / 1024 ** power)} ${["B", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB"][power]}`;
}

/** Formats a duration with its two largest units, such as "3h 20m". */
export function duration(value: Duration | undefined): string {
  if (!value) return none;
  if (value.seconds >= 8_000_000_000n) return "Forever"; // also what is left of it
  if (value.seconds === 0n) return `${durationMs(value)}ms`;
  const s = value.seconds;
  const parts = [`${s / 86400n}d`, `${(s / 3600n) % 24n}h`, `${(s / 60n) % 60n}m`, `${s % 60n}s`];
  const nonzero = (part: string) => !part.startsWith("0");
  return parts.slice(parts.findIndex(nonzero)).slice(0, 2).filter(nonzero).join(" ");
}

/** Formats local time as "2026-01-31 12:00:00". A datetime-local input accepts this too. */
export function time(value: Date | Timestamp | undefined, milliseconds = false): string {
  const date = value instanceof Date ? value : value && timestampDate(value);
  if (!date || Number.isNaN(date.getTime())) return none;
  return new Date(date.getTime() - date.getTimezoneOffset() * 60_000)
    .toISOString()
    .slice(0, milliseconds ? 23 : 19)
    .replace("T", " ");
}

/** Returns undefined for binary data. */
export function text(data: Uint8Array): string | undefined {
  try {
    return data.includes(0) ? undefined : strictUtf8.decode(data);
  } catch {
    return undefined;
  }
}

export function hex(data: Uint8Array): string {
  return Array.from(data, (byte) => byte.toString(16).padStart(2, "0")).join(" ");
}

/** Shows the characters that are invisible or reorder their neighbors as escapes. Tabs and line breaks stay. */
export function escapeControls(value: string): string {
  return value.replace(
    /(?![\t\n\r])[\p{Cc}\p{Bidi_Control}\p{Zl}\p{Zp}]/gu,
    (control) => `\\u${control.charCodeAt(0).toString(16).padStart(4, "0")}`,
  );
}

export function preview(data: Uint8Array, length = 200): string {
  const decoded = text(data);
  if (decoded === undefined) return `(binary) ${hex(data.subarray(0, length / 3))}`;
  return escapeControls(decoded.slice(0, length));
}

/** Lists labels as key=value, sorted by key. */
export function labels(all: Record<string, string>): string {
  const pairs = Object.entries(all).map(([key, value]) => escapeControls(`${key}=${value}`));
  return pairs.sort().join(", ") || none;
}

export const nameHint = "Letters, digits, periods, underscores and hyphens.";
