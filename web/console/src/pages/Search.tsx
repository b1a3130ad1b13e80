import type { GetTopicResponse } from "@tapedeck/client/api";
import { Search as SearchIcon, SearchX } from "lucide-react";
import { useEffect, useRef, useState } from "react";
import { continueScan, maxMatches, startScan, unscanned, type Criteria, type Scan } from "../data/search";
import { count, plural, time } from "../format";
import { Field } from "../ui/dialog";
import { Bar, Card } from "../ui/layout";
import { useParams } from "../ui/params";
import { Empty, Notice } from "../ui/status";
import { MessageDetails, MessageTable } from "./Messages";

const names = ["text", "key", "attribute", "since", "until"] as const;
const localTime = (iso: string) => (iso ? time(new Date(iso)) : "");

/** The form's values are in the URL. A search starts only when the user asks, because it can read a lot. */
export function Search({ topic }: { topic: GetTopicResponse }) {
  const [get, set] = useParams();
  const { scan, running, error, start, resume, cancel } = useSearch(topic, get);
  const submit = (form: FormData) => {
    const criteria = Object.fromEntries(names.map((name) => [name, form.get(name)])) as Record<keyof Criteria, string>;
    for (const name of ["since", "until"] as const) criteria[name] &&= new Date(criteria[name]).toISOString();
    set(criteria);
    start(criteria);
  };
  const left = scan ? unscanned(scan) : 0n;
  return (
    <Card>
      <form
        className="body"
        autoComplete="off"
        spellCheck={false}
        onSubmit={(event) => {
          event.preventDefault();
          submit(new FormData(event.currentTarget));
        }}
      >
        <div className="columns wide">
          <Field label="Payload contains">
            <input name="text" defaultValue={get("text")} placeholder="Case matters" />
          </Field>
          <Field label="Key is">
            <input name="key" defaultValue={get("key")} />
          </Field>
          <Field label="Has attribute">
            <input name="attribute" defaultValue={get("attribute")} placeholder="name or name=value" />
          </Field>
        </div>
        <div className="columns wide">
          {(["since", "until"] as const).map((name) => (
            <Field key={name} label={name === "since" ? "Appended from" : "Appended before"}>
              <input
                name={name}
                type="datetime-local"
                step={1}
                max="2200-01-01T00:00"
                defaultValue={localTime(get(name))}
              />
            </Field>
          ))}
        </div>
        <div className="row wrap">
          <button className="primary">
            <SearchIcon /> Search
          </button>
          {running && (
            <button type="button" onClick={cancel}>
              Cancel
            </button>
          )}
          {!running && left > 0n && (
            <button type="button" onClick={resume}>
              {scan?.matches.length === maxMatches ? "Next matches" : "Continue"}
            </button>
          )}
          {scan && (
            <span aria-label="Progress" role="group">
              <Bar value={scan.total - left} of={scan.total}>
                {running ? "Searching" : left > 0n ? "Stopped after" : "Searched"} {count(scan.total - left)} of{" "}
                {plural(scan.total, "message")}; {count(scan.matches.length)} shown
              </Bar>
            </span>
          )}
        </div>
        {error && <Notice tone="bad">{error.message}</Notice>}
      </form>
      {scan && scan.matches.length > 0 && <MessageTable messages={scan.matches} />}
      {scan?.matches.length === 0 && !running && (
        <Empty title={left > 0n ? "No matches so far" : "No matches"} Icon={SearchX} />
      )}
      <MessageDetails topic={topic} />
    </Card>
  );
}

interface SearchState {
  criteria?: Criteria;
  scan?: Scan;
  running?: boolean;
  error?: Error;
}

/** The last search, which outlives its page so that Back returns to the results. */
let last: { topicId: bigint; state: SearchState } | undefined;

function useSearch({ name: topic, topicId }: GetTopicResponse, param: (name: string) => string) {
  const [state, setState] = useState<SearchState>(() => {
    const isSame = last?.topicId === topicId && names.every((name) => last?.state.criteria?.[name] === param(name));
    return isSame ? { ...last?.state, running: false } : {};
  });
  useEffect(() => {
    if (state.criteria) last = { topicId, state };
  }, [topicId, state]);
  const controller = useRef<AbortController>(null);
  useEffect(() => () => controller.current?.abort(), []);
  async function run(criteria: Criteria, from?: Scan) {
    controller.current?.abort();
    const { signal } = (controller.current = new AbortController());
    const update = (change: typeof state) => signal.aborted || setState((old) => ({ ...old, ...change }));
    setState({ criteria, scan: from, running: true });
    try {
      const scan = from ?? (await startScan(topic, criteria, signal));
      update({ scan });
      await continueScan(topic, criteria, scan, signal, (scan) => update({ scan }));
      update({ running: false });
    } catch (error) {
      update({ running: false, error: error as Error });
    }
  }
  const { criteria, scan } = state;
  return {
    ...state,
    start: (criteria: Criteria) => void run(criteria),
    resume: () => void run(criteria!, scan!.matches.length === maxMatches ? { ...scan!, matches: [] } : scan),
    cancel: () => {
      controller.current?.abort();
      setState((old) => ({ ...old, running: false }));
    },
  };
}
