import { MutationCache, QueryCache, QueryClient, useQuery } from "@tanstack/react-query";
import { Client, Code, TapedeckError } from "@tapedeck/client";
import { Permission } from "@tapedeck/client/api";

const tokenKey = "tapedeck.token";
/** Starts the resources that are consumer groups. */
export const groupPrefix = "group:";
const identityKey = ["identity"];
/** How long a call may take, with its retries. */
export const timeoutMs = 8000;

// The sign-in page asks for consent before it sends a token without TLS.
const connect = (token: () => string) =>
  new Client({ servers: location.origin, token, allowPlaintextToken: true, timeoutMs });

export const client = connect(() => sessionStorage.getItem(tokenKey) ?? "");

export function hasCode(error: unknown, ...codes: Code[]): boolean {
  return error instanceof TapedeckError && codes.includes(error.code);
}

/** Resolves to null if the call fails with the given code. */
export function nullOn<T>(code: Code, call: Promise<T>): Promise<T | null> {
  return call.catch((error: unknown) => {
    if (hasCode(error, code)) return null;
    throw error;
  });
}

/** Throws if `get` finds something. The broker accepts a repeated create, so its response does not tell. */
export async function refuseExisting(what: string, get: Promise<unknown>): Promise<void> {
  try {
    await get;
  } catch (error) {
    // The create explains an invalid name, and may be allowed although the get is not.
    if (hasCode(error, Code.NotFound, Code.InvalidArgument, Code.PermissionDenied)) return;
    throw error;
  }
  throw new Error(`${what} already exists.`);
}

function onError(error: Error): void {
  if (hasCode(error, Code.Unauthenticated)) queryClient.setQueryData(identityKey, null);
}

// The client does the retries. A node on localhost is reachable even if the browser is offline.
export const queryClient = new QueryClient({
  queryCache: new QueryCache({ onError }),
  mutationCache: new MutationCache({ onError }),
  defaultOptions: {
    queries: { retry: false, networkMode: "always", refetchOnWindowFocus: false, staleTime: 1000 },
    mutations: { networkMode: "always" },
  },
});

/** The caller's identity. Its data is null if the user must sign in. */
export function useIdentity() {
  return useQuery({
    queryKey: identityKey,
    queryFn: ({ signal }) => nullOn(Code.Unauthenticated, client.auth.whoAmI({}, { signal })),
    staleTime: 30_000,
    refetchInterval: ({ state }) => state.data !== null && 30_000,
  });
}

/**
 * Reports whether the user has a permission on a resource, or on any resource if none is given.
 * This only decides which controls are enabled; the broker enforces the rules.
 */
export function usePermission(permission: Permission, resource?: string): boolean {
  const identity = useIdentity().data;
  if (!identity?.authenticationEnabled || identity.admin) return true;
  const covers = (pattern: string) => {
    if (resource === undefined || pattern === "*") return true;
    const isGroup = resource.startsWith(groupPrefix);
    if (isGroup !== pattern.startsWith(groupPrefix)) return false;
    if (pattern.endsWith("*")) return resource.startsWith(pattern.slice(0, -1));
    return pattern === resource || (!isGroup && pattern === resource.split("/")[0]);
  };
  return identity.rules.some((rule) => rule.permission === permission && covers(rule.resource));
}

export function hasToken(): boolean {
  return sessionStorage.getItem(tokenKey) !== null;
}

// Both reload the page, which discards everything that the previous user has loaded.
export async function signIn(token: string): Promise<void> {
  await connect(() => token).auth.whoAmI({});
  sessionStorage.setItem(tokenKey, token);
  location.reload();
}

export function signOut(): void {
  sessionStorage.removeItem(tokenKey);
  location.reload();
}
