import { Fragment } from "react";
import type { Finding } from "../data/diagnosis";
import { escapeControls, none } from "../format";
import { Name } from "./layout";
import { Notice } from "./status";

export function FindingNotice({ finding: { tone, label, text, advice } }: { finding: Finding }) {
  return (
    <Notice tone={tone} title={label}>
      {escapeControls(text)}
      {advice && (
        <p>
          <Commands text={advice} />
        </p>
      )}
    </Notice>
  );
}

/** The broker puts commands in backquotes. */
function Commands({ text }: { text: string }) {
  return text.split("`").map((part, i) => {
    const Tag = i % 2 === 1 ? "code" : Fragment;
    return (
      <Tag key={i}>
        <Name>{part}</Name>
      </Tag>
    );
  });
}

export function DiagnosisCell({ finding }: { finding: Finding | undefined }) {
  const text = finding && escapeControls(finding.text);
  return (
    <td className="diagnosis" title={text}>
      <div className={finding?.tone === "bad" ? "bad" : "plain"}>{text || none}</div>
    </td>
  );
}
