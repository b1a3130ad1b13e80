import type { Message } from "@tapedeck/client";
import { LetterState } from "@tapedeck/client/api";
import { detailPollMs, listPollMs, usePoll } from "./queries";
import { client } from "./session";

export function letterAttribute(letter: Message, name: string): string {
  return letter.attributes[`tapedeck.dead-letter.${name}`] ?? "";
}

export function useRedriveState(topic: string, intervalMs = detailPollMs) {
  return usePoll(["redrive", topic], intervalMs, (call) => client.redrives.getRedriveState({ topic }, call));
}

/** The positions that rows have asked for, and the one request that will answer them, by topic. */
const lookups = new Map<
  string,
  { positions: { partition: number; offset: bigint }[]; states: Promise<LetterState[]> }
>();

async function stateOf(topic: string, { partition, offset }: Message): Promise<LetterState> {
  let lookup = lookups.get(topic);
  if (!lookup) {
    const positions: { partition: number; offset: bigint }[] = [];
    const states = new Promise((resolve) => setTimeout(resolve, 20)).then(async () => {
      lookups.delete(topic);
      const { states, passed } = await client.redrives.getRedriveState({ topic, positions });
      // A node of release 0.7.0 sends no states.
      return states.length > 0 ? states : passed.map((done) => (done ? LetterState.HANDLED : LetterState.WAITING));
    });
    lookups.set(topic, (lookup = { positions, states }));
  }
  const index = lookup.positions.push({ partition, offset }) - 1;
  return (await lookup.states)[index]!;
}

export function useLetterState(topic: string, letter: Message) {
  return usePoll(["letter", topic, letter.partition, String(letter.offset)], listPollMs, () => stateOf(topic, letter));
}
