// The hashes by which topics place keys. The maintained npm packages for XXH64 use WebAssembly, which would force
// every page that uses this client to relax its content security policy. Kafka's murmur2 exists only in its clients.

import { KeyHash } from "./api.js";
import { integer } from "./check.js";
import { invalid } from "./errors.js";
import { toBytes } from "./message.js";

const prime1 = 0x9e3779b185ebca87n;
const prime2 = 0xc2b2ae3d27d4eb4fn;
const prime3 = 0x165667b19e3779f9n;
const prime4 = 0x85ebca77c2b2ae63n;
const prime5 = 0x27d4eb2f165667c5n;

const u64 = (n: bigint) => BigInt.asUintN(64, n);
const rotate = (n: bigint, bits: bigint) => u64(n << bits) | (u64(n) >> (64n - bits));
const round = (sum: bigint, input: bigint) => u64(rotate(sum + input * prime2, 31n) * prime1);

/** XXH64 with seed 0. It tells keys apart in every topic, and places them in older ones. */
export function keyHash(key: string | Uint8Array): bigint {
  const bytes = toBytes("key", key);
  const view = new DataView(bytes.buffer);
  const word = (at: number) => view.getBigUint64(at, true);
  let at = 0;
  let hash = prime5;
  if (bytes.length >= 32) {
    let [a, b, c, d] = [prime1 + prime2, prime2, 0n, -prime1];
    for (; at + 32 <= bytes.length; at += 32) {
      [a, b, c, d] = [round(a, word(at)), round(b, word(at + 8)), round(c, word(at + 16)), round(d, word(at + 24))];
    }
    hash = rotate(a, 1n) + rotate(b, 7n) + rotate(c, 12n) + rotate(d, 18n);
    for (const sum of [a, b, c, d]) hash = u64((hash ^ round(0n, sum)) * prime1 + prime4);
  }
  hash = u64(hash + BigInt(bytes.length));
  for (; at + 8 <= bytes.length; at += 8) hash = u64(rotate(hash ^ round(0n, word(at)), 27n) * prime1 + prime4);
  for (; at + 4 <= bytes.length; at += 4) {
    hash = u64(rotate(hash ^ (BigInt(view.getUint32(at, true)) * prime1), 23n) * prime2 + prime3);
  }
  for (; at < bytes.length; at++) hash = u64(rotate(hash ^ (BigInt(view.getUint8(at)) * prime5), 11n) * prime1);
  hash = u64((hash ^ (hash >> 33n)) * prime2);
  hash = u64((hash ^ (hash >> 29n)) * prime3);
  return hash ^ (hash >> 32n);
}

/** The 32-bit MurmurHash2 with Kafka's seed. */
function murmur2(bytes: Uint8Array): number {
  const mix = (n: number) => Math.imul(n, 0x5bd1e995);
  let hash = 0x9747b28c ^ bytes.length;
  let at = 0;
  for (; at + 4 <= bytes.length; at += 4) {
    // A DataView would move a short array's bytes out of the JavaScript heap, which costs more than the hash.
    const word = mix(bytes[at]! | (bytes[at + 1]! << 8) | (bytes[at + 2]! << 16) | (bytes[at + 3]! << 24));
    hash = mix(hash) ^ mix(word ^ (word >>> 24));
  }
  for (let i = at; i < bytes.length; i++) hash ^= bytes[i]! << (8 * (i - at));
  if (at < bytes.length) hash = mix(hash);
  hash = mix(hash ^ (hash >>> 13));
  return hash ^ (hash >>> 15);
}

/** Returns the partition of a non-empty key. `admin.getTopic` reports a topic's `partitions` and `keyHash`. */
export function partitionFor(key: string | Uint8Array, partitions: number, hash: KeyHash): number {
  return partitionOfBytes(toBytes("key", key), integer("partitions", partitions, 1), hash);
}

/** Is `partitionFor` with arguments that need no check. */
export function partitionOfBytes(key: Uint8Array, count: number, hash: KeyHash): number {
  switch (hash) {
    case KeyHash.MURMUR2:
      return (murmur2(key) & 0x7fffffff) % count;
    case KeyHash.XXH64:
    case KeyHash.UNSPECIFIED:
      return Number(keyHash(key) % BigInt(count));
    default:
      throw invalid("keyHash", "must be the one that getTopic reports");
  }
}
