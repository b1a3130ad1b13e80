/** The version in package.json. */
export const version = "0.7.0";

/** Names this library on pulls. */
export const clientHeaders: HeadersInit = { "Tapedeck-Client": `tapedeck-ts/${version}` };
