/** Sends /v2/keys requests, and parses and prints the responses. */

import type { Context } from '../../context/context.ts';
import { PlainError } from '../../context/context.ts';
import { toGoJsonString } from '../../output/go-json.ts';
import { parseJsonResponse, type V2HttpRequest, type V2Response } from './client.ts';
import { getStore } from './current-store.ts';
import { V2ExitCode, v2Error } from './exit.ts';

export interface V2JsonNode {
  key?: string;
  dir?: boolean;
  value?: string;
  nodes?: V2JsonNode[];
  createdIndex?: number;
  modifiedIndex?: number;
  expiration?: string;
  ttl?: number;
}

export interface V2Event {
  action: string;
  node: V2JsonNode;
  prevNode?: V2JsonNode;
  /** The X-Etcd-Index header. */
  index: number;
}

interface KeyError {
  errorCode: number;
  message: string;
  cause: string;
  index: number;
}

/** Returns the percent-encoded URL path for a key. */
export function keyPath(key: string): string {
  const segments = key.split('/').filter((segment) => segment !== '');
  return `/v2/keys/${segments.map(encodeURIComponent).join('/')}`;
}

/** Sends one request. Rejects with the server's error in etcdctl's format. */
export async function callKeys(context: Context, call: V2HttpRequest): Promise<V2Event> {
  const reply = await getStore(context).call(call);
  if (reply.status === 200 || reply.status === 201) return parseEvent(reply);
  throw toKeyError(reply);
}

/** Parses an event from a response. The body must not be empty, as it is when the server closes a watch. */
export function parseEvent(reply: V2Response): V2Event {
  const event = parseJsonResponse(reply) as Omit<V2Event, 'index'>;
  return { ...event, index: Number(reply.headers['x-etcd-index'] ?? 0) };
}

export function toKeyError(reply: V2Response): Error {
  const { errorCode, message, cause, index } = parseJsonResponse(reply) as Partial<KeyError>;
  const outdated = errorCode === EVENT_INDEX_CLEARED;
  const text = `${errorCode}: ${message} (${cause ?? ''}) [${index ?? 0}]`;
  const error = v2Error(errorCode === undefined ? reply.text.trim() : text, V2ExitCode.SERVER_ERROR);
  if (errorCode === UNAUTHORIZED) error.hint = 'pass --username NAME[:PASSWORD] or set ETCDCTL_USERNAME';
  if (outdated)
    error.hint = `that index is no longer in the event history; to watch from now on, pass --after-index ${index}`;
  return error;
}

const UNAUTHORIZED = 110;
const EVENT_INDEX_CLEARED = 401;

/** Prints the event, unless it is for a directory and the output format is `simple`, where there is nothing to show. */
export function printUnlessPlainDirectory(context: Context, event: V2Event): void {
  if (event.node.dir !== true || getStore(context).settings.output !== 'simple') printEvent(context, event);
}

export function printEvent(context: Context, event: V2Event): void {
  const { output } = getStore(context).settings;
  const { node, prevNode, action, index } = event;
  if (output === 'json') {
    context.print(
      `{"action":${toGoJsonString(action)},"node":${formatNodeJson(node)},"prevNode":${formatNodeJson(prevNode)}}`,
    );
    return;
  }
  if (output === 'extended') {
    context.print(`Key: ${node.key ?? ''}`);
    context.print(`Created-Index: ${node.createdIndex ?? 0}`);
    context.print(`Modified-Index: ${node.modifiedIndex ?? 0}`);
    if (prevNode !== undefined) context.print(`PrevNode.Value: ${prevNode.value ?? ''}`);
    context.print(`TTL: ${node.ttl ?? 0}`);
    context.print(`Index: ${index}`);
    if (action === 'delete') return;
    context.print('');
  }
  if (action === 'delete') context.print(`PrevNode.Value: ${prevNode?.value ?? ''}`);
  else context.print(node.value ?? '');
}

/** Serializes a node the way Go marshals the etcd client's struct. */
function formatNodeJson(node: V2JsonNode | undefined): string {
  if (node === undefined) return 'null';
  const fields = [`"key":${toGoJsonString(node.key ?? '')}`];
  if (node.dir === true) fields.push('"dir":true');
  fields.push(`"value":${toGoJsonString(node.value ?? '')}`);
  fields.push(`"nodes":${node.nodes === undefined ? 'null' : `[${node.nodes.map(formatNodeJson).join(',')}]`}`);
  fields.push(`"createdIndex":${node.createdIndex ?? 0}`, `"modifiedIndex":${node.modifiedIndex ?? 0}`);
  if (node.expiration !== undefined) fields.push(`"expiration":${toGoJsonString(node.expiration)}`);
  if (node.ttl !== undefined) fields.push(`"ttl":${node.ttl}`);
  return `{${fields.join(',')}}`;
}

export const createIsDirectoryError = (key: string): PlainError =>
  new PlainError(`${key}: is a directory`, V2ExitCode.BAD_ARGUMENTS);
