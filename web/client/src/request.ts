import { ScalarType, type DescField, type DescMessage, type DescMethod, type DescOneof } from "@bufbuild/protobuf";
import { invalid } from "./errors.js";
import { checkFields, type Shape } from "./fields.js";

const forms: Record<string, string> = {
  "google.protobuf.Duration": "a duration such as { seconds: 60n }",
  "google.protobuf.Timestamp": "a timestamp such as { seconds: 1767225600n }",
};
const readOnlyMethod = /^(Get.*|List.*|WhoAmI|Fetch)$/;
const shapes = new WeakMap<DescMessage, Shape>();

/** Finds what JavaScript callers can pass and the encoding would drop: unknown fields, and values of another type. */
export function checkRequest(method: DescMethod, request: object): void {
  checkMessage(method.input, request, readOnlyMethod.test(method.name));
}

function shapeOf(schema: DescMessage): Shape {
  let shape = shapes.get(schema);
  if (!shape) {
    const cases = schema.fields.flatMap(({ localName, oneof }) =>
      oneof ? [[localName, oneof.localName] as const] : [],
    );
    shape = { owner: schema.name, fields: schema.members.map(({ localName }) => localName), cases: new Map(cases) };
    shapes.set(schema, shape);
  }
  return shape;
}

function checkMessage(schema: DescMessage, message: object, isReadOnly: boolean): void {
  checkFields(message, { ...shapeOf(schema), warnsOnly: isReadOnly });
  for (const member of schema.members) {
    const value = (message as Record<string, unknown>)[member.localName];
    if (value === undefined || value === null) continue;
    if (member.kind === "oneof") {
      checkOneof(member, value, isReadOnly);
    } else if (member.fieldKind === "list" && Array.isArray(value)) {
      for (const item of value) checkValue(member, item, isReadOnly);
    } else if (member.fieldKind !== "map") {
      checkValue(member, value, isReadOnly);
    }
  }
}

function checkOneof(oneof: DescOneof, choice: { case?: unknown; value?: unknown }, isReadOnly: boolean): void {
  const isUnset = typeof choice === "object" && Object.values(choice).every((part) => part === undefined);
  if (isUnset) return;
  const field = oneof.fields.find(({ localName }) => localName === choice.case);
  if (!field) {
    const cases = oneof.fields.map(({ localName }) => localName).join(", ");
    throw invalid(oneof.localName, `must be { case, value } with one of the cases ${cases}`);
  }
  checkValue(field, choice.value, isReadOnly);
}

function checkValue(field: DescField, value: unknown, isReadOnly: boolean): void {
  const { localName, message: schema } = field;
  // The encoding would take "false" for true.
  if (field.scalar === ScalarType.BOOL && value === "false") throw invalid(localName, "must be a boolean");
  if (field.enum && typeof value === "string" && Number.isNaN(Number(value)))
    throw invalid(localName, `must be a value of the enum ${field.enum.name}, not a string`);
  if (!schema || value === undefined || value === null) return;
  const form = forms[schema.typeName];
  // A duration such as { minutes: 5 } would count as 0.
  const hasOtherUnits =
    form && !("seconds" in Object(value) || "nanos" in Object(value)) && Object.keys(value).length > 0;
  if (typeof value !== "object" || value instanceof Date || hasOtherUnits)
    throw invalid(localName, `must be ${form ?? "an object"}`);
  checkMessage(schema, value, isReadOnly);
}
