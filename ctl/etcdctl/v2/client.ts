/** HTTP client for etcd's v2 API. Selects a member, applies timeouts and credentials, and interprets responses. */

import { type IncomingMessage, request as plainRequest } from 'node:http';
import { request as secureRequest } from 'node:https';
import { parseEndpoint } from '../../../client/transport/address.ts';
import { GrpcStatus, otherError } from '../../../core/errors.ts';
import { buildTlsOptions, type Pem } from '../../../lib/tls/pem.ts';
import { parseObjectOrEmpty, stringifyScalar } from '../../../model/json.ts';
import type { CommandError, Context } from '../../context/context.ts';
import { findErrorHint } from '../../context/hints.ts';
import { V2ExitCode, v2Error } from './exit.ts';

export interface V2Settings {
  endpoints: string[];
  sync: boolean;
  debug: boolean;
  output: 'simple' | 'extended' | 'json';
  timeoutMs: number;
  totalTimeoutMs: number;
  tls: Pem;
  credentials: { user: string; password: string } | undefined;
  /** Headers that identify the author of a write and the reason for it. */
  authorHeaders: Readonly<Record<string, string>>;
}

export interface V2HttpRequest {
  method: 'GET' | 'PUT' | 'POST' | 'DELETE';
  path: string;
  query?: Record<string, string>;
  /** Sent as form data. */
  form?: Record<string, string>;
  /** Sent as JSON. */
  body?: unknown;
  /** Set for watches, which have no timeout. */
  noTimeout?: boolean;
}

export interface V2Response {
  status: number;
  text: string;
  headers: IncomingMessage['headers'];
}

export interface V2Member {
  id: string;
  name: string;
  peerURLs: string[];
  clientURLs: string[];
}

export class V2Client {
  readonly settings: V2Settings;
  readonly #context: Context;
  readonly #deadline: number;
  #endpoints: readonly string[];
  #synced = false;

  constructor(context: Context, settings: V2Settings) {
    this.#context = context;
    this.settings = settings;
    this.#endpoints = settings.endpoints;
    this.#deadline = Date.now() + settings.totalTimeoutMs;
  }

  /**
   * Returns the response from the first member that responds. If none does, rejects with a CommandError that lists the
   * failed endpoints.
   */
  async call(call: V2HttpRequest): Promise<V2Response> {
    if (this.settings.sync && !this.#synced) await this.#sync();
    return this.callDirect(call);
  }

  /** Like `call`, but does not fetch the member list first. */
  async callDirect(call: V2HttpRequest): Promise<V2Response> {
    const problems: string[] = [];
    for (const endpoint of this.#endpoints) {
      const { reply, problem, sent } = await this.callEndpoint(endpoint, call);
      if (reply !== undefined && reply.status < 500) return reply;
      problems.push(
        reply === undefined ? `${endpoint}: ${problem}` : `${endpoint}: ${reply.status} ${reply.text.trim()}`,
      );
      if (this.#context.io.signal.aborted) break;
      // The request may have been applied, and retrying it could create an in-order key twice.
      if (sent && call.method !== 'GET') throw unknownOutcomeError(problems);
    }
    throw unavailableError(problems);
  }

  /** Sends the request to a single endpoint. Returns the response, or the reason it failed. */
  async callEndpoint(
    endpoint: string,
    call: V2HttpRequest,
  ): Promise<{ reply?: V2Response; problem?: string; sent: boolean }> {
    const socket = /^unixs?:/.test(endpoint) ? parseEndpoint(endpoint, false) : undefined;
    if (socket === undefined && !/^https?:\/\//.test(endpoint)) {
      return { problem: 'not an http://, https:// or unix:// URL', sent: false };
    }
    const base = socket === undefined ? endpoint.replace(/\/$/, '') : `${socket.secure ? 'https' : 'http'}://localhost`;
    const url = new URL(base + call.path);
    for (const [name, value] of Object.entries(call.query ?? {})) url.searchParams.set(name, value);
    this.debug(() => `cURL Command: ${formatCurlCommand(url, call)}`);
    try {
      return { reply: await this.#send(url, call, socket?.path), sent: true };
    } catch (error) {
      const { name, message, code } = error as NodeJS.ErrnoException;
      const tlsFailure = name === 'TimeoutError' ? undefined : await this.#diagnoseTlsFailure(endpoint, code);
      const problem = name === 'TimeoutError' ? 'request timed out' : (tlsFailure ?? message);
      return { problem, sent: tlsFailure === undefined && !CONNECT_FAILURE_CODES.has(code ?? '') };
    }
  }

  /** Returns the reason for a TLS-related connection failure, or undefined if TLS was not the cause. */
  async #diagnoseTlsFailure(endpoint: string, code = ''): Promise<string | undefined> {
    if (CONNECT_FAILURE_CODES.has(code) || this.#context.io.signal.aborted) return undefined;
    const { diagnoseConnectionFailure: whyNotConnected } = await import(
      '../../../client/transport/connection-probe.ts'
    );
    const { tls } = this.settings;
    const reason = await whyNotConnected(parseEndpoint(endpoint, false), tls, Date.now() + PROBE_TIMEOUT_MS).catch(
      (error: unknown) => (error as Error).message,
    );
    return TLS_ERROR_PATTERN.test(reason) ? reason : undefined;
  }

  debug(line: () => string): void {
    if (this.settings.debug) this.#context.warn(line());
  }

  /** Switches subsequent requests to the members' advertised client URLs. */
  async #sync(): Promise<void> {
    this.#synced = true;
    this.debug(() => `start to sync cluster using endpoints(${this.#endpoints.join(',')})`);
    const reply = await this.callDirect({ method: 'GET', path: '/v2/members' });
    // A user without permission to list the members can still use the given addresses.
    if (reply.status === 401) return;
    const found = [...new Set(parseMembers(reply).flatMap(({ clientURLs }) => clientURLs ?? []))];
    if (found.length > 0) this.#endpoints = found;
    this.debug(() => `got endpoints(${found.join(',')}) after sync`);
    this.debug(() => `Cluster-Endpoints: ${this.#endpoints.join(', ')}`);
  }

  async members(): Promise<V2Member[]> {
    return parseMembers(await this.callDirect({ method: 'GET', path: '/v2/members' }));
  }

  async #send(url: URL, call: V2HttpRequest, socketPath?: string): Promise<V2Response> {
    const { credentials, tls, authorHeaders } = this.settings;
    const body = encodeBody(call);
    const request = url.protocol === 'https:' ? secureRequest : plainRequest;
    const signals = [this.#context.io.signal];
    if (!call.noTimeout) {
      const remainingMs = Math.max(Math.min(this.settings.timeoutMs, this.#deadline - Date.now()), 1);
      signals.push(AbortSignal.timeout(remainingMs));
    }
    const options = {
      method: call.method,
      agent: false,
      signal: AbortSignal.any(signals),
      headers: {
        ...(call.method !== 'GET' && authorHeaders),
        ...(body && { 'content-type': body.type, 'content-length': Buffer.byteLength(body.text) }),
        ...(credentials && { authorization: `Basic ${base64(`${credentials.user}:${credentials.password}`)}` }),
      },
      ...buildTlsOptions(tls),
      ...(socketPath !== undefined && { socketPath }),
    };
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      request(url, options as object, resolve)
        .once('error', reject)
        .end(body?.text);
    }).catch((error: unknown) => {
      const signal = options.signal as AbortSignal;
      throw signal.aborted ? signal.reason : error;
    });
    const chunks: Buffer[] = [];
    for await (const chunk of response) chunks.push(chunk as Buffer);
    const text = Buffer.concat(chunks).toString();
    return { status: response.statusCode ?? 0, text, headers: response.headers };
  }
}

const base64 = (text: string): string => Buffer.from(text).toString('base64');

function encodeBody({ form, body }: V2HttpRequest): { type: string; text: string } | undefined {
  if (form !== undefined) {
    return { type: 'application/x-www-form-urlencoded', text: new URLSearchParams(form).toString() };
  }
  return body === undefined ? undefined : { type: 'application/json', text: JSON.stringify(body) };
}

function formatCurlCommand(url: URL, call: V2HttpRequest): string {
  const body = encodeBody(call);
  return `curl -X ${call.method} ${url}${body === undefined ? '' : ` -d ${JSON.stringify(body.text)}`}`;
}

const PROBE_TIMEOUT_MS = 1_000;
const TLS_ERROR_PATTERN = /TLS|certificate|PEM/;

/** Error codes for connections that were never established. */
const CONNECT_FAILURE_CODES = new Set([
  'ENOENT',
  'EACCES',
  'ECONNREFUSED',
  'EHOSTUNREACH',
  'ENETUNREACH',
  'ENOTFOUND',
  'EAI_AGAIN',
]);

function unknownOutcomeError(problems: readonly string[]): CommandError {
  const failed = v2Error(`no response received: ${problems.join('; ')}`, V2ExitCode.BAD_CONNECTION);
  failed.hint = 'the change may still have been applied; check before you retry';
  return failed;
}

function unavailableError(problems: readonly string[]): CommandError {
  const text = `no cluster member is reachable: ${problems.join('; ')}`;
  const failed = v2Error(text, V2ExitCode.BAD_CONNECTION);
  const flag: Readonly<Record<string, string>> = { cacert: 'ca-file', cert: 'cert-file', key: 'key-file' };
  failed.hint = TLS_ERROR_PATTERN.test(text)
    ? findErrorHint(otherError(GrpcStatus.UNAVAILABLE, text))?.replace(
        /--(cacert|cert|key)\b/g,
        (_, name) => `--${flag[name]}`,
      )
    : 'check that the server is running with the v2 API enabled (etcd: --enable-v2) and that --endpoints is correct';
  return failed;
}

/** Parses a JSON response. Throws a CommandError for anything else, which indicates that the server is not etcd. */
export function parseJsonResponse(reply: V2Response): unknown {
  try {
    return JSON.parse(reply.text);
  } catch {
    const failed = v2Error(`the response is not JSON (HTTP ${reply.status})`, V2ExitCode.SERVER_ERROR);
    failed.hint = 'check that the server has the v2 API enabled (etcd: --enable-v2)';
    throw failed;
  }
}

/** Extracts the error message from a members API or auth API response. */
export function extractErrorMessage(reply: V2Response): string {
  return stringifyScalar(parseObjectOrEmpty(reply.text).message) || reply.text.trim() || `HTTP ${reply.status}`;
}

function parseMembers(reply: V2Response): V2Member[] {
  if (reply.status !== 200) throw v2Error(extractErrorMessage(reply), V2ExitCode.SERVER_ERROR);
  return (parseJsonResponse(reply) as { members: V2Member[] }).members;
}
