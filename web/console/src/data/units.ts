// Durations and sizes in the notation of the command line. Unlike those in format.ts, they are exact.

import type { Duration } from "@bufbuild/protobuf/wkt";

const second = 1_000_000_000n;
const timeUnits = {
  d: 86_400n * second,
  h: 3600n * second,
  m: 60n * second,
  s: second,
  ms: 1_000_000n,
  us: 1000n,
  ns: 1n,
};
const sizeUnits = { TiB: 1n << 40n, GiB: 1n << 30n, MiB: 1n << 20n, KiB: 1n << 10n, B: 1n };
const forever = (1n << 63n) - 1n;

export function exactDuration(value: Pick<Duration, "seconds" | "nanos"> | undefined): string {
  let rest = value ? value.seconds * second + BigInt(value.nanos) : 0n;
  if (rest / second >= forever / second) return "forever";
  let text = "";
  for (const [unit, size] of Object.entries(timeUnits)) {
    if (rest >= size) text += `${rest / size}${unit}`;
    rest %= size;
  }
  return text || "0";
}

export function parseDuration(text: string): { seconds: bigint; nanos: number } {
  if (!/^(0|forever|(\d+([mun]?s|[dhm]) ?)+)$/.test(text)) throw new Error("must be a duration such as 30s or 1d12h");
  let total = text === "forever" ? forever : 0n;
  for (const [, n, unit] of text.matchAll(/(\d+)([mun]?s|[dhm])/g))
    total += BigInt(n!) * timeUnits[unit as keyof typeof timeUnits];
  if (total > forever) throw new Error("is too long");
  return { seconds: total / second, nanos: Number(total % second) };
}

export function exactBytes(n: bigint): string {
  const [unit, size] = Object.entries(sizeUnits).find(([, size]) => n % size === 0n)!;
  return n === 0n ? "0" : `${n / size}${unit}`;
}

export function parseBytes(text: string): bigint {
  const [, n, unit = "B"] = /^(\d+) ?((?:[KMGT]i)?B)?$/.exec(text) ?? [];
  if (!n) throw new Error("must be a size such as 512KiB or 10GiB");
  const bytes = BigInt(n) * sizeUnits[unit as keyof typeof sizeUnits];
  if (bytes >= 1n << 63n) throw new Error("is too large");
  return bytes;
}

export function parseCount(text: string): number {
  if (!/^\d+$/.test(text)) throw new Error("must be a whole number");
  if (Number(text) >= 2 ** 32) throw new Error("is too large");
  return Number(text);
}

/** Parses the text of a form's field, and names the field in an error. */
export function parseField<T>(label: string, text: string, parse: (text: string) => T): T {
  try {
    return parse(text.trim());
  } catch (cause) {
    throw new Error(`${label} ${(cause as Error).message}.`, { cause });
  }
}
