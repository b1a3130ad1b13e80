// Checks the values that programs pass, since types do not bind JavaScript, `any` or a computed number. A check
// returns the value in the form that the client uses, or throws an error that names the field.

import { timestampFromDate, type Timestamp } from "@bufbuild/protobuf/wkt";
import { invalid, type TapedeckError } from "./errors.js";
import { checkFields } from "./fields.js";

export type Check<T = unknown> = (field: string, value: unknown) => T;

/** The longest delay of setTimeout. */
export const maxInt32 = 2 ** 31 - 1;

/** Returns a name such as "Object", "Map" or "Null". Unlike `instanceof`, it knows the objects of other realms. */
export function kindOf(value: unknown): string {
  const isThenable = typeof (value as PromiseLike<unknown> | undefined)?.then === "function";
  return isThenable ? "Promise" : Object.prototype.toString.call(value).slice(8, -1);
}

/** Names a value in an error. It never shows a string, which could be a secret. */
export function describe(value: unknown): string {
  const kind = kindOf(value);
  if (/^(Number|Boolean|Null|Undefined)$/.test(kind)) return String(value);
  return (/^[AEIO]/.test(kind) ? "an " : "a ") + kind;
}

export function mustBe(field: string, form: string, value: unknown): TapedeckError {
  return invalid(field, `must be ${form}, not ${describe(value)}`);
}

function ofKind<T>(kinds: RegExp, form: string): Check<T> {
  return (field, value) => {
    if (!kinds.test(kindOf(value))) throw mustBe(field, form, value);
    return value as T;
  };
}

export const text = ofKind<string>(/^String$/, "a string");
export const flag = ofKind<boolean>(/^Boolean$/, "a boolean");
export const array = ofKind<unknown[]>(/^Array$/, "an array");
/** An object whose content is in its fields. The copy of a promise, a Map or a Blob would be empty. */
export const record = ofKind<Record<string, unknown>>(/^Object$/, "a plain object");
/** A generator function is refused, because a call would not run its body. */
export const callback = ofKind<unknown>(/^(Async)?Function$/, "a function");
export const token = ofKind<unknown>(/^(String|(Async)?Function)$/, "a string or a function");
export const signal = ofKind<AbortSignal | null>(/^(AbortSignal|Null)$/, "an AbortSignal");

/** A limit or a duration. Programs compute those, so a fraction is rounded up. */
export function amount(min = 1, max = maxInt32): Check<number> {
  return (field, value) => {
    const number = typeof value === "bigint" ? Number(value) : value;
    const isInRange = typeof number === "number" && number >= min && number <= max;
    if (!isInRange) throw mustBe(field, `a number from ${min} to ${max}`, number);
    return Math.ceil(number);
  };
}

/** The time until something is due. It is negative if that moment has passed. */
export function delay(max?: number): Check<number> {
  return (field, value) => amount(0, max)(field, typeof value === "number" ? Math.max(0, value) : value);
}

/** Is `delay` for a wait that may as well end early, such as a computed backoff. */
export function waitUpTo(max: number): Check<number> {
  return (field, value) => delay()(field, typeof value === "number" ? Math.min(max, value) : value);
}

/** A number that must be exact, such as a partition. */
export function integer(field: string, value: unknown, min = 0, max = maxInt32): number {
  const number = amount(min, max)(field, value);
  if (number !== Number(value)) throw mustBe(field, "an integer", value);
  return number;
}

/** An offset, also as the number or the digits that JSON holds. */
export function offset(field: string, value: unknown): bigint {
  const isExact = typeof value !== "number" || Number.isSafeInteger(value);
  if (!isExact || !/^\d+$/.test(String(value))) throw mustBe(field, "a bigint from 0n", value);
  return BigInt(value as bigint);
}

/** Names one message. Without one of its parts, a call would act on other messages. */
export function position(field: string, value: unknown): { partition: number; offset: bigint } {
  const given = Object(value) as Record<string, unknown>;
  const isComplete = given.partition !== undefined && given.offset !== undefined;
  if (isComplete) return { partition: integer("partition", given.partition), offset: offset("offset", given.offset) };
  if (typeof value === "object") checkFields(given, { owner: field, fields: ["partition", "offset"] });
  throw invalid(field, "must be { partition, offset }");
}

export function timestamp(field: string, value: unknown): Timestamp {
  if (!(kindOf(value) === "Date" && Math.abs(Number(value)) <= 2 ** 33 * 1000))
    throw invalid(field, "must be a Date between the years 1698 and 2242");
  return timestampFromDate(value as Date);
}

/** Checks the options of a call, and returns a copy, so that the caller can reuse its object. */
export type OptionsCheck<T> = (options: T | undefined) => T;

/** Describes the options of a call that changes stored data. The compiler keeps the list complete. */
export function options<T>(owner: string, checks: Record<keyof T, Check>, warnsOnly = false): OptionsCheck<T> {
  const shape = { owner, fields: Object.keys(checks), warnsOnly };
  return (value) => {
    const given = value === undefined ? {} : record(`${owner}'s options`, value);
    checkFields(given, shape);
    const copy: Record<string, unknown> = {};
    for (const [field, check] of Object.entries<Check>(checks)) {
      // A null in place of a selection must not widen a change to all messages.
      const isSet = given[field] !== undefined && !(warnsOnly && given[field] === null);
      if (isSet) copy[field] = check(field, given[field]);
    }
    return copy as T;
  };
}

/** Describes settings of the program itself. An unknown one stores nothing, so it does not stop the program. */
export function settings<T>(owner: string, checks: Record<keyof T, Check>): OptionsCheck<T> {
  return options<T>(owner, checks, true);
}
