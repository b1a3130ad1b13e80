/** The version in package.json. */
export const version = "0.8.0";

const isBrowser = "document" in globalThis || "WorkerGlobalScope" in globalThis;

/**
 * Names this library on pulls. A browser sends none, because the CORS rules of releases before 0.6.0 do not
 * allow the header. The node then shows the User-Agent.
 */
export const clientHeaders: HeadersInit = isBrowser ? {} : { "Tapedeck-Client": `tapedeck-ts/${version}` };
