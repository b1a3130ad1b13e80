import { Code, ConnectError } from "@connectrpc/connect";
import { codeFromString } from "@connectrpc/connect/protocol-connect";

export const clusterIdHeader = "Tapedeck-Cluster-Id";
export const recoveryHeader = "Tapedeck-Recovery";

/**
 * Returns a fetch that throws the error responses of a proxy. Connect would derive a code from their
 * HTTP status, and a 404 would then say that the node lacks the procedure.
 */
export function withProxyErrors(url: string, next: typeof fetch): typeof fetch {
  return async (input, init) => {
    const response = await next(input, init);
    if (response.status === 200 || response.headers.has(clusterIdHeader)) return response;
    // A node that has no cluster yet does not send that header.
    const body = await response.text();
    if (!isConnectError(body)) throw proxyError(url, response.status);
    return new Response(body, response);
  };
}

function isConnectError(body: string): boolean {
  try {
    const { code } = JSON.parse(body) as { code?: unknown };
    return typeof code === "string" && codeFromString(code) !== undefined;
  } catch {
    return false;
  }
}

function proxyError(url: string, status: number): ConnectError {
  const message = `HTTP ${status} from a proxy or another server at ${url}, not from a node`;
  switch (status) {
    case 401:
      return new ConnectError(message, Code.Unauthenticated);
    case 403:
      return new ConnectError(message, Code.PermissionDenied);
    case 413:
    case 414:
    case 431:
      return new ConnectError(`${message}; raise its size limit, or send smaller requests`, Code.InvalidArgument);
    default:
      // The request may have reached a node: nginx responds with 404 if its page for a 502 is missing.
      return new ConnectError(message, Code.Unavailable);
  }
}
