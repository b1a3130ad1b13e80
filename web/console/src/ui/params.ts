import { useSearchParams } from "wouter";

const openedFromList = "opened from the list";

/** View state in the URL's query. An empty value removes a parameter. */
export function useParams() {
  const [, setParams] = useSearchParams();
  const params = new URLSearchParams(location.search); // wouter's are decoded twice
  const update = (changes: Record<string, string>) => {
    const next = new URLSearchParams(location.search);
    for (const [name, value] of Object.entries(changes)) {
      if (value) next.set(name, value);
      else next.delete(name);
    }
    setParams(next, { replace: true });
  };
  return [(name: string) => params.get(name) ?? "", update] as const;
}

/** Opens and closes a message's drawer. It has an entry in the history, so that Back closes it and keeps the list. */
export function useMessageDrawer() {
  const [, setParams] = useSearchParams();
  const [get, set] = useParams();
  return {
    position: get("message"),
    open: (position: string) => {
      const next = new URLSearchParams(location.search);
      next.set("message", position);
      setParams(next, { state: openedFromList });
    },
    // A drawer that a link has opened has no list behind it in the history.
    close: () => (history.state === openedFromList ? history.back() : set({ message: "" })),
  };
}
