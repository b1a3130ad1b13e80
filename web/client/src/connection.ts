import { Code, ConnectError, createClient, type Interceptor, type Transport } from "@connectrpc/connect";
import { createConnectTransport } from "@connectrpc/connect-web";
import { AdminService, DeadLetterService, PubSubService, RedriveService, ScheduleService, TailService } from "./api.js";
import { backoffMs, ranOutOfTime, sleep, within } from "./async.js";
import { amount, maxInt32 } from "./check.js";
import { monotonicNow } from "./clock.js";
import { canceled, invalid, isFixedLimit, notSent, TapedeckError, withOutcome } from "./errors.js";
import { NodeHealth } from "./health.js";
import { fetchOverHttp1 } from "./http1.js";
import type { ClientOptions } from "./options.js";
import { clusterIdHeader, recoveryHeader, withProxyErrors } from "./proxy.js";
import { copyRequest } from "./request.js";
import { withOwnSignal } from "./signal.js";
import { forStream, onDataKey, withProgress } from "./stream.js";

// A retry with less time can time out on a healthy leader. That does not replace an earlier attempt's reason.
const shortAttemptMs = 1000;
// Attempts that time out get more time, up to this limit.
const longAttemptMs = 120_000;
// A replaced token that is rejected within this time was never valid.
const quickRejectionMs = 1000;
const idempotentMethod = /^(Get.*|List.*|WhoAmI|Fetch|Ack|ExtendLease|CreateTopic|CreateSubscription)$/;
// Producers and subscribers number these requests, which makes them safe to repeat.
const numberedMethod = /^(OpenProducer|Publish|Schedule|Pull|Nack|LeaveSubscription)$/;
const loopbackHost = /^(localhost|127(\.\d+){3}|\[::1\])$/;
// Error codes of Node.js that occur before a request is sent.
const untrustedIssuer = /^UNABLE_TO_(VERIFY_LEAF_SIGNATURE|GET_ISSUER_CERT)|SELF_SIGNED_CERT|^CERT_SIGNATURE_FAILURE$/;
const notConnected = /^(UND_ERR_CONNECT_TIMEOUT|CERT_HAS_EXPIRED|CERT_NOT_YET_VALID|ERR_TLS_CERT_ALTNAME_INVALID)$/;

export interface RetryOptions {
  signal?: AbortSignal;
  /** Infinity retries until the signal aborts. */
  timeoutMs?: number;
  /** The time for which the broker may hold the request. It extends the default timeouts. */
  waitMs?: number;
  /** If false, the call is retried only after errors which prove that it had no effect. Default: true. */
  idempotent?: boolean;
  /** Retries even at a fixed limit of the broker, as a running producer or subscriber does. Default: false. */
  outlastsLimits?: boolean;
}

interface Node {
  url: string;
  transport: Transport;
  health: NodeHealth;
  wrongCluster: boolean;
  failedAt: number;
}

/** The limits of one attempt. */
interface Attempt {
  signal: AbortSignal | undefined;
  timeoutMs: number | undefined;
}

/** Ends a call at its deadline or cancellation, even if an interceptor or a custom fetch ignores the signal. */
const enforceSignal: Interceptor = (next) => async (request) => {
  const { signal } = request;
  const giveUp = () => ConnectError.from(signal.reason, Code.Canceled);
  const response = await within(next(request), { signal }, giveUp);
  if (!response.stream) return response;
  const messages = response.message[Symbol.asyncIterator]();
  const guarded = { next: () => within(messages.next(), { signal }, giveUp) };
  return { ...response, message: { [Symbol.asyncIterator]: () => guarded } };
};

/** Selects a node, adds credentials, and retries requests. */
export class Connection {
  readonly rack: string | undefined;
  readonly timeoutMs: number;
  readonly attemptTimeoutMs: number;
  /** The time limit of the first calls of a producer or subscriber. */
  readonly startTimeoutMs: number;
  readonly #options: ClientOptions;
  readonly #fetch: typeof fetch;
  readonly #nodes: Node[];
  #current = 0;
  #clusterId: string | undefined;
  /** The last recovery of a lost quorum that a node has reported. The lost nodes refuse requests that name it. */
  #recovery = 0n;

  /** Returns a unary transport that sends each request once. It leaves a frozen node if the caller can repeat it. */
  #unary(canRepeat: (method: string) => boolean): Transport["unary"] {
    return (method, signal, limitMs, header, input, context) => {
      const isWatched = this.#nodes.length > 1 && canRepeat(method.name);
      return this.#attempt(header, { signal, timeoutMs: limitMs }, true, (node, headers, timeoutMs) =>
        withOwnSignal(signal, (own) => {
          const response = node.transport.unary(method, own.signal, timeoutMs, headers, input, context);
          return isWatched ? node.health.watch(own, response) : response;
        }),
      );
    };
  }

  /** Sends each request once. */
  readonly #once: Transport = {
    unary: this.#unary((method) => idempotentMethod.test(method) || numberedMethod.test(method)),
    stream: (method, signal, limitMs, header, input, context) =>
      this.#attempt(header, { signal, timeoutMs: limitMs }, false, ({ url, health }, headers, timeoutMs) => {
        const fetch = forStream(withProxyErrors(url, this.#fetch), () => {
          health.heard();
          context?.get(onDataKey)?.();
        });
        return this.#createTransport(url, fetch).stream(method, signal, timeoutMs, headers, input, context);
      }),
  };

  /** Retries unary requests when that is safe. */
  readonly retrying: Transport = {
    ...this.#once,
    unary: async (method, signal, timeoutMs, header, request, context) => {
      const input = copyRequest(method, request);
      if (timeoutMs !== undefined && timeoutMs !== Infinity) amount(-maxInt32)("timeoutMs", timeoutMs);
      const idempotent = idempotentMethod.test(method.name);
      const waitMs = Number((input as { wait?: { seconds?: bigint } }).wait?.seconds ?? 0) * 1000;
      const send = this.#unary(() => idempotent);
      return this.retry((call) => send(method, signal, call.timeoutMs, header, input, context), {
        signal,
        timeoutMs: timeoutMs || undefined,
        waitMs,
        idempotent,
      });
    },
  };

  readonly admin = createClient(AdminService, this.retrying);
  /** For producers and subscribers, which have their own retry rules. */
  readonly pubsubOnce = createClient(PubSubService, this.#once);
  readonly scheduleOnce = createClient(ScheduleService, this.#once);
  readonly redriveOnce = createClient(RedriveService, this.#once);
  readonly deadLettersOnce = createClient(DeadLetterService, this.#once);
  readonly tailOnce = createClient(TailService, this.#once);

  constructor(options: ClientOptions) {
    this.#options = options;
    this.#fetch = options.fetch ?? fetchOverHttp1;
    this.rack = options.rack;
    this.#clusterId = options.clusterId;
    this.timeoutMs = options.timeoutMs ?? 30_000;
    this.attemptTimeoutMs = options.attemptTimeoutMs ?? 6000;
    this.startTimeoutMs = options.waitForReady ? Infinity : this.timeoutMs;
    this.#nodes = [options.servers].flat().map((server) => {
      const url = String(server);
      if (!/^https?:\/\/[^@]+$/.test(url) || !URL.canParse(url))
        throw invalid("servers", "use URLs such as http://127.0.0.1:7070, without credentials");
      const { protocol, hostname } = new URL(url);
      if (options.token && protocol === "http:" && !loopbackHost.test(hostname) && !options.allowPlaintextToken) {
        throw invalid("token", `${url} does not use TLS; use https, or set allowPlaintextToken`);
      }
      const health = new NodeHealth(url, this.#fetch, () => this.#nodes.map((node) => node.health));
      const transport = this.#createTransport(
        url,
        withProgress(withProxyErrors(url, this.#fetch), () => health.heard()),
      );
      return { url, transport, health, wrongCluster: false, failedAt: -Infinity };
    });
    if (this.#nodes.length === 0) throw invalid("servers", "needs at least one URL");
  }

  #createTransport(url: string, fetch: typeof globalThis.fetch): Transport {
    const interceptors = [enforceSignal, ...(this.#options.interceptors ?? [])];
    return createConnectTransport({ baseUrl: url, useBinaryFormat: true, interceptors, fetch });
  }

  /** Calls `attempt` until it succeeds. The final error has `outcomeUnknown` if any attempt had. */
  async retry<T>(
    attempt: (call: { signal?: AbortSignal; timeoutMs: number }, outcomeUnknown: boolean) => Promise<T>,
    { signal, waitMs = 0, timeoutMs = this.timeoutMs + waitMs, idempotent = true, outlastsLimits }: RetryOptions = {},
  ): Promise<T> {
    const deadline = monotonicNow() + timeoutMs;
    let attemptMs = idempotent ? this.attemptTimeoutMs + waitMs : timeoutMs;
    let outcomeUnknown = false;
    let reported: TapedeckError | undefined;
    for (let failures = 1; !signal?.aborted; failures++) {
      const remainingMs = Math.max(1, Math.ceil(deadline - monotonicNow()));
      const began = monotonicNow();
      try {
        return await attempt({ signal, timeoutMs: Math.min(attemptMs, remainingMs, maxInt32) }, outcomeUnknown);
      } catch (cause) {
        const error = TapedeckError.from(cause);
        outcomeUnknown ||= error.outcomeUnknown;
        if (signal?.aborted) break;
        const timedOut = error.reason === "NO_LEADER" || (!error.reason && error.code === Code.DeadlineExceeded);
        // On a slow link, the next attempt takes just as long.
        if (ranOutOfTime(began, attemptMs) && attemptMs < longAttemptMs) attemptMs *= 2;
        if (!reported?.reason || remainingMs >= shortAttemptMs || !timedOut) reported = error;
        const delayMs = backoffMs(failures, error.retryAfterMs);
        const endsAtLimit = isFixedLimit(error) && !outlastsLimits && timeoutMs !== Infinity;
        const mayRetry = error.retryable && !endsAtLimit && (idempotent || !outcomeUnknown);
        if (!mayRetry || monotonicNow() + delayMs >= deadline) throw withOutcome(reported, outcomeUnknown);
        await sleep(delayMs, signal);
      }
    }
    throw canceled(signal, outcomeUnknown);
  }

  /** Switches to the server with the given host:port, unless it is not configured or has failed recently. */
  prefer(address: string): void {
    const index = this.#nodes.findIndex(
      ({ url, failedAt }) => url.split("/")[2] === address && monotonicNow() - failedAt > 30_000,
    );
    if (index >= 0) this.#current = index;
  }

  /** The index of the server that gets the next request. */
  get currentServer(): number {
    return this.#current;
  }

  /** Notes that a server has failed. Concurrent failures on one server advance the index only once. */
  leave(index: number): void {
    this.#nodes[index]!.failedAt = monotonicNow();
    if (this.#current !== index) return;
    // Errors of the other nodes during a failover must not lead back to the frozen one.
    for (let step = 1; step <= this.#nodes.length; step++) {
      this.#current = (index + step) % this.#nodes.length;
      if (!this.#nodes[this.#current]!.health.seemsFrozen()) return;
    }
    this.#current = (index + 1) % this.#nodes.length;
  }

  /** Calls back if a server is found to be frozen, and there are others. The result cancels that. */
  onFrozen(index: number, callback: (error: TapedeckError) => void): () => void {
    return this.#nodes.length > 1 ? this.#nodes[index]!.health.onFrozen(callback) : () => {};
  }

  async #token({ signal, timeoutMs }: Attempt): Promise<string | undefined> {
    let { token } = this.#options;
    if (typeof token === "function") {
      const giveUp = () => notSent(signal, "the token function did not return in time");
      token = await within(callTokenFunction(token), { signal, timeoutMs }, giveUp);
    }
    token = token?.trim();
    // The error from Headers.set would contain the token.
    if (token && /[^!-~]/.test(token)) throw invalid("token", "must be printable ASCII without spaces");
    return token;
  }

  /** Sends a request with the current token, and again with a newer one, so that long polls survive a renewal. */
  async #attempt<T extends { header: Headers }>(
    header: HeadersInit | undefined,
    { signal, timeoutMs }: Attempt,
    canResend: boolean,
    send: (node: Node, headers: Headers, timeoutMs: number | undefined) => Promise<T>,
  ): Promise<T> {
    const deadline = timeoutMs && timeoutMs > 0 ? monotonicNow() + timeoutMs : undefined;
    const remainingMs = () => deadline && Math.max(1, Math.ceil(deadline - monotonicNow()));
    let token = await this.#token({ signal, timeoutMs: remainingMs() });
    for (let isReplacement = false; ; isReplacement = true) {
      const headers = new Headers(header);
      if (token) headers.set("Authorization", `Bearer ${token}`);
      if (this.#clusterId) headers.set(clusterIdHeader, this.#clusterId);
      if (this.#recovery > 0n) headers.set(recoveryHeader, this.#recovery.toString());
      const began = monotonicNow();
      try {
        return await this.#sendToNode(signal, (node) => send(node, headers, remainingMs()));
      } catch (error) {
        const isRejected = TapedeckError.from(error).code === Code.Unauthenticated;
        const wasNeverValid = isReplacement && monotonicNow() - began < quickRejectionMs;
        if (!isRejected || !canResend || wasNeverValid) throw error;
        const rejected = token;
        token = await this.#token({ signal, timeoutMs: remainingMs() });
        if (token === rejected) throw error;
      }
    }
  }

  async #sendToNode<T extends { header: Headers }>(
    signal: AbortSignal | undefined,
    send: (node: Node) => Promise<T>,
  ): Promise<T> {
    const index = this.#current;
    const node = this.#nodes[index]!;
    try {
      const response = await send(node);
      this.#clusterId ??= response.header.get(clusterIdHeader) ?? undefined;
      this.#noteRecovery(response.header);
      node.wrongCluster = false;
      return response;
    } catch (cause) {
      let error = transportError(node.url, cause);
      node.wrongCluster = error.reason === "WRONG_CLUSTER";
      if (node.wrongCluster && this.#nodes.some((other) => !other.wrongCluster)) {
        error = new TapedeckError(Code.Unavailable, error.message, { reason: "NOT_SENT", cause });
      }
      const nodeFailed =
        node.wrongCluster || (error.retryable && error.code !== Code.ResourceExhausted && !signal?.aborted);
      if (nodeFailed) this.leave(index);
      throw error;
    }
  }

  #noteRecovery(header: Headers): void {
    const text = header.get(recoveryHeader) ?? "";
    if (!/^\d{1,19}$/.test(text) || header.get(clusterIdHeader) !== this.#clusterId) return;
    if (BigInt(text) > this.#recovery) this.#recovery = BigInt(text);
  }
}

async function callTokenFunction(token: () => string | Promise<string>): Promise<string> {
  try {
    return await token();
  } catch (cause) {
    throw new TapedeckError(Code.Unavailable, "the token function failed", { reason: "NOT_SENT", cause });
  }
}

/** The cause of a failed `fetch` in Node.js. */
interface NetworkError {
  code?: string;
  syscall?: string;
  /** The error of each address of a host. */
  errors?: NetworkError[];
}

/** A code such as EHOSTUNREACH also ends open connections, so only the system call proves that nothing was sent. */
function failedToConnect({ code = "", syscall, errors }: NetworkError): boolean {
  return (
    errors?.every(failedToConnect) ?? (syscall === "connect" || syscall === "getaddrinfo" || notConnected.test(code))
  );
}

function transportError(url: string, thrown: unknown): TapedeckError {
  if (thrown instanceof TapedeckError) return thrown;
  const { cause, rawMessage } = ConnectError.from(thrown);
  // Connect reports a request that does not fit the schema as an internal error, which would be retried.
  if (rawMessage.startsWith("serialize binary: ")) return invalid("request", rawMessage);
  if (!(cause instanceof TypeError)) return TapedeckError.from(thrown);
  // fetch reports network errors as TypeError. Only Node.js reveals whether it had a connection.
  const failure = Object(cause.cause) as NetworkError;
  const code = failure.code ?? cause.message;
  const isUntrusted = untrustedIssuer.test(code);
  const message = isUntrusted
    ? `the certificate of ${url} is not trusted (${code}); set NODE_EXTRA_CA_CERTS to the cluster's CA file`
    : `cannot reach ${url}: ${code}`;
  const reason = isUntrusted || failedToConnect(failure) ? "NOT_SENT" : "";
  return new TapedeckError(Code.Unavailable, message, { reason, cause });
}
