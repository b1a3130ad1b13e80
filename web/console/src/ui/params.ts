import { useSearchParams } from "wouter";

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
