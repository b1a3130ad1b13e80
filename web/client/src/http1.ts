/** The part of an undici dispatcher that `fetch` uses. */
interface Dispatcher {
  dispatch(request: object, handler: unknown): boolean;
}

/** Node.js and the undici package keep the program's dispatcher here, with its proxy and certificates. */
const globalDispatcher = Symbol.for("undici.globalDispatcher.2");

const dispatcher: Dispatcher = {
  dispatch: (request, handler) =>
    (Reflect.get(globalThis, globalDispatcher) as Dispatcher).dispatch({ ...request, allowH2: false }, handler),
};

/**
 * Is the global `fetch`, but Node.js uses HTTP/1.1, where a request that times out closes its connection. With
 * HTTP/2 it resets only its stream, and the retries take the same dead connection. Browsers ignore the option.
 */
export const fetchOverHttp1: typeof fetch = (input, init) => fetch(input, { ...init, dispatcher } as RequestInit);
