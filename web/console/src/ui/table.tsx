import { ChevronLeft, ChevronRight, Search, SearchX } from "lucide-react";
import { useEffect, useRef, type CSSProperties, type ReactNode } from "react";
import { useRanking, type Measure } from "../data/ranking";
import { count } from "../format";
import { Segmented } from "./layout";
import { useParams } from "./params";
import { Empty } from "./status";

const rowsPerPage = 20;

/**
 * A column whose name starts with ">" holds numbers and is aligned to the right. On a narrow screen, each row
 * becomes a block whose cells are labeled with their columns' names.
 */
export function Table({ columns, children }: { columns: string[]; children: ReactNode }) {
  const labels = columns.map((name, i) => [`--column-${i + 1}`, JSON.stringify(name.replace(">", ""))]);
  return (
    <div className="scroll">
      <table style={Object.fromEntries(labels) as CSSProperties}>
        <thead>
          <tr>
            {columns.map((name) => (
              <th key={name} scope="col" className={name.startsWith(">") ? "number" : undefined}>
                {name.replace(">", "")}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>{children}</tbody>
      </table>
    </div>
  );
}

interface PagedTableProps<T> {
  columns: string[];
  items: T[];
  /** The URL parameter that holds the page number. */
  param?: string;
  search?: { label: string; text: (item: T) => string };
  /** Further orders by their names. They need `search`, whose text identifies an item. */
  sort?: Record<string, Measure<T>>;
  empty?: ReactNode;
  children: (item: T) => ReactNode;
}

/** Renders one page at a time, so that only visible rows load their details. */
export function PagedTable<T>({ columns, items, param = "page", search, sort, empty, children }: PagedTableProps<T>) {
  const [get, set] = useParams();
  const wanted = get("q").trim().toLowerCase();
  const filtered = search ? items.filter((item) => search.text(item).toLowerCase().includes(wanted)) : items;
  const { by, sorted: matches, progress, sortAgain } = useRanking(filtered, search?.text ?? String, sort ?? {});
  if (items.length === 0) return empty;
  const pages = Math.ceil(matches.length / rowsPerPage);
  const page = Math.max(1, Math.min(pages, parseInt(get(param)) || 1));
  const first = (page - 1) * rowsPerPage;
  const rows = matches.slice(first, first + rowsPerPage);
  return (
    <>
      {(search || pages > 1) && (
        <div className="toolbar">
          {search && <SearchBox label={search.label} value={get("q")} onChange={(q) => set({ q, [param]: "" })} />}
          {sort && (
            <Segmented
              label="Sort by"
              options={["Name", ...Object.keys(sort)]}
              value={by || "Name"}
              onChange={(next) => (next === by ? sortAgain() : set({ sort: next === "Name" ? "" : next, [param]: "" }))}
            />
          )}
          {progress !== undefined && (
            <span className="muted">
              Sorting: {count(progress)} of {count(filtered.length)} loaded
            </span>
          )}
          {pages > 1 && (
            <div className="actions">
              <span className="muted">
                {count(first + 1)}–{count(first + rows.length)} of {count(matches.length)}
              </span>
              <button
                aria-label="Previous page"
                disabled={page === 1}
                onClick={() => set({ [param]: String(page - 1) })}
              >
                <ChevronLeft />
              </button>
              <button
                aria-label="Next page"
                disabled={page === pages}
                onClick={() => set({ [param]: String(page + 1) })}
              >
                <ChevronRight />
              </button>
            </div>
          )}
        </div>
      )}
      {rows.length > 0 ? (
        <Table columns={columns}>{rows.map(children)}</Table>
      ) : (
        <Empty title="No matches" Icon={SearchX}>
          <button onClick={() => set({ q: "" })}>Clear the filter</button>
        </Empty>
      )}
    </>
  );
}

/** The key "/" focuses it. */
function SearchBox({ label, value, onChange }: { label: string; value: string; onChange: (value: string) => void }) {
  const input = useRef<HTMLInputElement>(null);
  useEffect(() => {
    const onKey = (event: KeyboardEvent) => {
      if (event.key !== "/" || document.activeElement?.closest("input, textarea, select, dialog")) return;
      event.preventDefault();
      input.current?.focus();
    };
    addEventListener("keydown", onKey);
    return () => removeEventListener("keydown", onKey);
  }, []);
  return (
    <div className="search">
      <Search />
      <input
        ref={input}
        type="search"
        aria-label={label}
        aria-keyshortcuts="/"
        placeholder={label}
        value={value}
        onChange={(event) => onChange(event.target.value)}
      />
      {!value && <kbd>/</kbd>}
    </div>
  );
}
