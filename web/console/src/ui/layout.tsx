import { Fragment, useEffect, type ReactNode } from "react";
import { Link } from "wouter";
import { escapeControls } from "../format";

export function Brand() {
  return (
    <div className="brand">
      <img src="/console/assets/icon.svg" alt="" width={28} height={28} /> Tapedeck
    </div>
  );
}

/** Lets a long name wrap after its separators. */
export function Name({ children }: { children: string }) {
  const parts = escapeControls(children).split(/(?<=[./_])/);
  return parts.map((part, i) => (
    <Fragment key={i}>
      {i > 0 && <wbr />}
      {part}
    </Fragment>
  ));
}

export function Page(props: {
  title: string;
  parent?: [name: string, path: string];
  badge?: ReactNode;
  actions?: ReactNode;
  children: ReactNode;
}) {
  useEffect(() => {
    document.title = `${props.title} · Tapedeck`;
    scrollTo(0, 0);
  }, [props.title]);
  return (
    <>
      <header className="page-header">
        {props.parent && (
          <Link className="breadcrumb" href={props.parent[1]}>
            {props.parent[0]}
          </Link>
        )}
        <h1 tabIndex={-1}>
          <Name>{props.title}</Name>
        </h1>
        {props.badge}
        <div className="actions">{props.actions}</div>
      </header>
      {props.children}
    </>
  );
}

export function Card({
  title,
  note,
  actions,
  children,
}: {
  title?: string;
  note?: ReactNode;
  actions?: ReactNode;
  children: ReactNode;
}) {
  return (
    <section className="card" aria-label={title}>
      {title && (
        <header>
          <h2>{title}</h2>
          <span className="muted">{note}</span>
          <div className="actions">{actions}</div>
        </header>
      )}
      {children}
    </section>
  );
}

export function Stats({ items }: { items: Record<string, [value: ReactNode, note: ReactNode]> }) {
  return (
    <dl className="stats">
      {Object.entries(items).map(([name, [value, note]]) => (
        <div key={name} className="card">
          <dt>{name}</dt>
          <dd className="value">{value}</dd>
          <dd className="muted">{note}</dd>
        </div>
      ))}
    </dl>
  );
}

export function Facts({ items }: { items: Record<string, ReactNode> }) {
  return (
    <dl className="facts">
      {Object.entries(items).map(([name, value]) => (
        <div key={name}>
          <dt>{name}</dt>
          <dd>{value}</dd>
        </div>
      ))}
    </dl>
  );
}

export function Segmented(props: {
  label: string;
  options: string[];
  value: string;
  onChange: (value: string) => void;
}) {
  return (
    <div className="segmented" role="group" aria-label={props.label}>
      {props.options.map((option) => (
        <button key={option} type="button" aria-pressed={option === props.value} onClick={() => props.onChange(option)}>
          {option}
        </button>
      ))}
    </div>
  );
}

/** A value with a bar that shows its size relative to `of`. */
export function Bar({ value, of, children }: { value: number | bigint; of: number | bigint; children: ReactNode }) {
  return (
    <span className="bar">
      <span className="track">
        <span style={{ width: `${(100 * Number(value)) / (Number(of) || 1)}%` }} />
      </span>
      {children}
    </span>
  );
}
