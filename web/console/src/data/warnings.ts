// The broker returns a subscription's warnings only from a create or an update, so the console keeps them for its page.

import { skipToken, useQuery } from "@tanstack/react-query";
import { queryClient } from "./session";

const keyOf = (subscription: string) => ["warnings", subscription];

export function setWarnings(subscription: string, warnings: string[]): void {
  queryClient.setQueryData(keyOf(subscription), warnings);
}

export function useWarnings(subscription: string): string[] {
  return useQuery<string[]>({ queryKey: keyOf(subscription), queryFn: skipToken }).data ?? [];
}
