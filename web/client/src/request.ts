import type { DescField, DescMessage } from "@bufbuild/protobuf";
import { invalid } from "./errors.js";

const forms: Record<string, string> = {
  "google.protobuf.Duration": "a duration such as { seconds: 60n }",
  "google.protobuf.Timestamp": "a timestamp such as { seconds: 1767225600n }",
};

/** Rejects a value of another type in place of a message, which JavaScript callers can pass. */
export function checkRequest(schema: DescMessage, request: object): void {
  for (const field of schema.fields) {
    if (!field.message || field.oneof || field.fieldKind === "map") continue;
    const value = (request as Record<string, unknown>)[field.localName];
    for (const item of field.fieldKind === "list" && Array.isArray(value) ? (value as unknown[]) : [value])
      checkValue(field, field.message, item);
  }
}

function checkValue(field: DescField, schema: DescMessage, value: unknown): void {
  if (value === undefined || value === null) return;
  if (typeof value !== "object" || value instanceof Date)
    throw invalid(field.localName, `must be ${forms[schema.typeName] ?? "an object"}`);
  checkRequest(schema, value);
}
