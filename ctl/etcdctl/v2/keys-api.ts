/** Sends /v2/keys requests, and parses and prints the responses. */

import type { Context } from '../../context/context.ts';
import { PlainError } from '../../context/context.ts';
import { goString } from '../../output/go-json.ts';
import { getStore } from './current-store.ts';
import { Exit2, failure } from './exit.ts';
import { type Call2, json, type Reply2 } from './store.ts';

export interface Node2 {
  key?: string;
  dir?: boolean;
  value?: string;
  nodes?: Node2[];
  createdIndex?: number;
  modifiedIndex?: number;
  expiration?: string;
  ttl?: number;
}

export interface Event2 {
  action: string;
  node: Node2;
  prevNode?: Node2;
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
export async function callKeys(context: Context, call: Call2): Promise<Event2> {
  const reply = await getStore(context).call(call);
  if (reply.status === 200 || reply.status === 201) return eventOf(reply);
  throw keyError(reply);
}

/** Parses an event from a response. The body must not be empty, as it is when the server closes a watch. */
export function eventOf(reply: Reply2): Event2 {
  const event = json(reply) as Omit<Event2, 'index'>;
  return { ...event, index: Number(reply.headers['x-etcd-index'] ?? 0) };
}

export function keyError(reply: Reply2): Error {
  const { errorCode, message, cause, index } = json(reply) as Partial<KeyError>;
  const outdated = errorCode === EVENT_INDEX_CLEARED;
  const text = `${errorCode}: ${message} (${cause ?? ''}) [${index ?? 0}]`;
  const error = failure(errorCode === undefined ? reply.text.trim() : text, Exit2.SERVER_ERROR);
  if (errorCode === UNAUTHORIZED) error.hint = 'pass --username NAME[:PASSWORD] or set ETCDCTL_USERNAME';
  if (outdated)
    error.hint = `that index is no longer in the event history; to watch from now on, pass --after-index ${index}`;
  return error;
}

const UNAUTHORIZED = 110;
const EVENT_INDEX_CLEARED = 401;

/** Prints the event, unless it is for a directory and the output format is `simple`, where there is nothing to show. */
export function printUnlessPlainDirectory(context: Context, event: Event2): void {
  if (event.node.dir !== true || getStore(context).settings.output !== 'simple') printEvent(context, event);
}

export function printEvent(context: Context, event: Event2): void {
  const { output } = getStore(context).settings;
  const { node, prevNode, action, index } = event;
  if (output === 'json') {
    context.print(`{"action":${goString(action)},"node":${nodeJson(node)},"prevNode":${nodeJson(prevNode)}}`);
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
function nodeJson(node: Node2 | undefined): string {
  if (node === undefined) return 'null';
  const members = [`"key":${goString(node.key ?? '')}`];
  if (node.dir === true) members.push('"dir":true');
  members.push(`"value":${goString(node.value ?? '')}`);
  members.push(`"nodes":${node.nodes === undefined ? 'null' : `[${node.nodes.map(nodeJson).join(',')}]`}`);
  members.push(`"createdIndex":${node.createdIndex ?? 0}`, `"modifiedIndex":${node.modifiedIndex ?? 0}`);
  if (node.expiration !== undefined) members.push(`"expiration":${goString(node.expiration)}`);
  if (node.ttl !== undefined) members.push(`"ttl":${node.ttl}`);
  return `{${members.join(',')}}`;
}

export const isDirectory = (key: string): PlainError => new PlainError(`${key}: is a directory`, Exit2.BAD_ARGUMENTS);
