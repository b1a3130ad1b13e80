import {
  create,
  fromBinary,
  ScalarType,
  toBinary,
  type MessageInitShape,
  type MessageShape,
  type DescField,
  type DescMessage,
  type DescMethodUnary,
  type DescOneof,
} from "@bufbuild/protobuf";
import { array, flag, kindOf, mustBe, record, text } from "./check.js";
import { invalid } from "./errors.js";
import { checkFields, type Shape } from "./fields.js";

const forms: Record<string, string> = {
  Duration: "a duration such as { seconds: 60n }",
  Timestamp: "a timestamp such as { seconds: 1767225600n }",
};
const readOnlyMethod = /^(Get.*|List.*|WhoAmI|Fetch)$/;
const shapes = new WeakMap<DescMessage, Shape>();

/**
 * Finds what JavaScript callers can pass and the encoding would drop: unknown fields, and values of another type.
 * It returns a copy, because each attempt encodes the request again, and the caller may reuse its objects by then.
 */
export function copyRequest<I extends DescMessage>(
  { input, name }: DescMethodUnary<I>,
  request: MessageInitShape<I>,
): MessageShape<I> {
  checkMessage(input, record("request", request), readOnlyMethod.test(name));
  try {
    return fromBinary(input, toBinary(input, create(input, request)));
  } catch (cause) {
    throw invalid("request", (cause as Error).message);
  }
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
    } else if (member.fieldKind === "list") {
      for (const item of array(member.localName, value)) checkValue(member, item, isReadOnly);
    } else if (member.fieldKind === "map") {
      for (const item of Object.values(record(member.localName, value))) checkValue(member, item, isReadOnly);
    } else {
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
  if (field.scalar === ScalarType.BOOL) flag(localName, value);
  if (field.scalar === ScalarType.STRING) text(localName, value);
  if (field.scalar === ScalarType.BYTES && kindOf(value) !== "Uint8Array")
    throw mustBe(localName, "a Uint8Array", value);
  if (field.enum && typeof value === "string" && Number.isNaN(Number(value)))
    throw invalid(localName, `must be a value of the enum ${field.enum.name}, not a string`);
  if (!schema || value === undefined || value === null) return;
  const form = forms[schema.name];
  // A duration such as { minutes: 5 } would count as 0.
  const hasOtherUnits =
    form && !("seconds" in Object(value) || "nanos" in Object(value)) && Object.keys(value).length > 0;
  if (form && (kindOf(value) !== "Object" || hasOtherUnits)) throw invalid(localName, `must be ${form}`);
  checkMessage(schema, record(localName, value), isReadOnly);
}
