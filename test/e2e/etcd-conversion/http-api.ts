/** Helpers for calling the v2 API and the JSON gateway of etcd or Roster. */
import { expect } from 'vitest';

export interface ApiResponse {
  readonly ok: boolean;
  // biome-ignore lint/suspicious/noExplicitAny: the JSON of any RPC
  readonly body: any;
}

export interface V2Node {
  readonly key?: string;
  readonly value?: string;
  readonly dir?: boolean;
  readonly expiration?: string;
  readonly modifiedIndex?: number;
  readonly nodes?: readonly V2Node[];
}

const TIMEOUT_MS = 60_000;

export async function callV3(endpoint: string, path: string, body: object = {}, token = ''): Promise<ApiResponse> {
  const response = await fetch(`http://${endpoint}/v3/${path}`, {
    method: 'POST',
    body: JSON.stringify(body),
    headers: token === '' ? {} : { Authorization: token },
    signal: AbortSignal.timeout(TIMEOUT_MS),
  });
  return { ok: response.ok, body: await response.json() };
}

/** `path` is relative to `/v2/` and includes the URL-encoded parameters. */
export async function callV2(
  endpoint: string,
  method: string,
  path: string,
  token = '',
): Promise<ApiResponse & { index: number }> {
  const response = await fetch(`http://${endpoint}/v2/${path}`, {
    method,
    headers: token === '' ? {} : { Authorization: token },
    signal: AbortSignal.timeout(TIMEOUT_MS),
  });
  const text = await response.text();
  const body: unknown = text.startsWith('{') ? JSON.parse(text) : {};
  return { ok: response.ok, body, index: Number(response.headers.get('X-Etcd-Index')) };
}

/** Returns the v2 node at `path` and all its descendants, or an empty array if it does not exist. */
export async function listV2Nodes(endpoint: string, path: string, token = ''): Promise<V2Node[]> {
  const flatten = ({ nodes = [], ...node }: V2Node): V2Node[] => [node, ...nodes.flatMap(flatten)];
  const { ok, body } = await callV2(endpoint, 'GET', `keys${path}?recursive=true&sorted=true`, token);
  return ok ? flatten(body.node) : [];
}

/** Returns the auth token, or '' if authentication fails. */
export async function login(endpoint: string, name: string, password: string): Promise<string> {
  return (await callV3(endpoint, 'auth/authenticate', { name, password })).body.token ?? '';
}

/**
 * Returns etcd's version once its log contains the cluster version, which a new cluster records shortly after startup.
 */
export async function waitForRecordedVersion(endpoint: string): Promise<string> {
  const read = async () => (await (await fetch(`http://${endpoint}/version`)).json()) as Record<string, string>;
  const { etcdserver } = await read();
  await expect.poll(async () => (await read()).etcdcluster).toBe(etcdserver!.replace(/^(\d+\.\d+).*/, '$1.0'));
  return etcdserver!;
}
