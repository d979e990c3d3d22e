/**
 * Requests for the v2 differential tests against etcd: every kind of read and write on every kind of node, invalid
 * requests, and watches. `@` in a path is replaced with the test case's directory.
 */
import type { Step } from './v2-client.ts';

export interface Case {
  readonly name: string;
  /** Setup steps, whose responses are not compared. */
  readonly before: readonly Step[];
  readonly steps: readonly Step[];
}

const put = (path: string, body?: string): Step => ({ method: 'PUT', path, ...(body === undefined ? {} : { body }) });
const get = (path: string): Step => ({ method: 'GET', path });
const post = (path: string, body?: string): Step => ({ method: 'POST', path, body: body ?? '' });
const del = (path: string): Step => ({ method: 'DELETE', path });
const head = (path: string): Step => ({ method: 'HEAD', path });

/** Initial states of `@/n`. */
const STATES: readonly (readonly [string, readonly Step[]])[] = [
  ['nothing', []],
  ['a file', [put('@/n', 'value=old')]],
  ['an empty file', [put('@/n', 'value=')]],
  ['a file with a TTL', [put('@/n', 'value=old&ttl=1000')]],
  ['a file that was updated', [put('@/n', 'value=older'), put('@/n?prevExist=true', 'value=old')]],
  ['an empty directory', [put('@/n?dir=true')]],
  ['a directory with a TTL', [put('@/n?dir=true&ttl=1000')]],
  ['a directory with a file', [put('@/n/child', 'value=c')]],
  ['a directory that was emptied', [put('@/n/child', 'value=c'), del('@/n/child')]],
  ['a file that was deleted', [put('@/n', 'value=old'), del('@/n')]],
];

/** Operations applied to each initial state. */
const OPERATIONS: readonly (readonly [string, readonly Step[]])[] = [
  ['get', [get('@/n')]],
  ['get recursive', [get('@/n?recursive=true&sorted=true')]],
  ['get quorum', [get('@/n?quorum=true')]],
  ['head', [head('@/n')]],
  ['set', [put('@/n', 'value=new')]],
  ['set without a value', [put('@/n')]],
  ['set with a TTL', [put('@/n', 'value=new&ttl=500')]],
  ['set with an empty TTL', [put('@/n', 'value=new&ttl=')]],
  ['set a directory', [put('@/n?dir=true')]],
  ['set a directory with a TTL', [put('@/n?dir=true&ttl=500')]],
  ['set with noValueOnSuccess', [put('@/n?noValueOnSuccess=true', 'value=new')]],
  ['create', [put('@/n?prevExist=false', 'value=new')]],
  ['create a directory', [put('@/n?prevExist=false&dir=true')]],
  ['create with a TTL, no values', [put('@/n?prevExist=false&noValueOnSuccess=true', 'value=new&ttl=500')]],
  ['update', [put('@/n?prevExist=true', 'value=new')]],
  ['update with a TTL', [put('@/n?prevExist=true', 'value=new&ttl=500')]],
  ['update the TTL alone', [put('@/n?prevExist=true', 'ttl=500')]],
  ['update a directory', [put('@/n?prevExist=true&dir=true&ttl=500')]],
  ['swap on the value', [put('@/n?prevValue=old', 'value=new')]],
  ['swap on another value', [put('@/n?prevValue=other', 'value=new')]],
  ['swap on an old index', [put('@/n?prevIndex=1', 'value=new')]],
  ['swap on value and index', [put('@/n?prevValue=other&prevIndex=1', 'value=new')]],
  ['swap on the value that exists', [put('@/n?prevValue=old&prevExist=true', 'value=new&ttl=500')]],
  ['swap with prevExist=false', [put('@/n?prevValue=old&prevExist=false', 'value=new')]],
  ['refresh', [put('@/n', 'ttl=500&refresh=true')]],
  ['refresh with prevExist=true', [put('@/n?prevExist=true', 'ttl=500&refresh=true')]],
  ['refresh with a comparison', [put('@/n?prevValue=old', 'ttl=500&refresh=true')]],
  ['refresh with prevExist=false', [put('@/n?prevExist=false', 'ttl=500&refresh=true')]],
  ['delete', [del('@/n')]],
  ['delete as a directory', [del('@/n?dir=true')]],
  ['delete recursive', [del('@/n?recursive=true')]],
  ['delete on the value', [del('@/n?prevValue=old')]],
  ['delete on another value', [del('@/n?prevValue=other')]],
  ['delete on an old index', [del('@/n?prevIndex=1')]],
  ['post', [post('@/n', 'value=new')]],
  ['post a directory', [post('@/n', 'dir=true')]],
  ['post with a TTL', [post('@/n', 'value=new&ttl=500')]],
  ['set below', [put('@/n/x/y', 'value=new')]],
  ['make a directory below', [put('@/n/x/y?dir=true')]],
  ['get below', [get('@/n/x/y')]],
  ['delete below', [del('@/n/x')]],
  ['update below', [put('@/n/x?prevExist=true', 'value=new')]],
  ['swap below', [put('@/n/x?prevValue=old', 'value=new')]],
  ['refresh below', [put('@/n/x', 'ttl=10&refresh=true')]],
];

/** Reads back the resulting state after each operation. */
const READ_BACK_STEPS: readonly Step[] = [get('@?recursive=true&sorted=true')];

const nodeCases: readonly Case[] = STATES.flatMap(([state, before]) =>
  OPERATIONS.map(([operation, steps]) => ({
    name: `${operation}: ${state}`,
    before,
    steps: [...steps, ...READ_BACK_STEPS],
  })),
);

const fileSetup = [put('@/f', 'value=old')];
const fileCase = (name: string, ...steps: Step[]): Case => ({ name, before: fileSetup, steps });

/** Invalid requests must produce the same errors as in etcd, with the same precedence. */
const invalidCases: readonly Case[] = [
  ...['recursive', 'sorted', 'wait', 'dir', 'quorum', 'stream', 'noValueOnSuccess', 'prevExist', 'refresh'].flatMap(
    (name) => [
      fileCase(`${name} that is not a boolean`, get(`@/f?${name}=maybe`)),
      fileCase(`${name} that is empty`, get(`@/f?${name}=`)),
      fileCase(`${name} in a put that is not a boolean`, put(`@/f?${name}=2`, 'value=x')),
    ],
  ),
  ...['1', 't', 'T', 'TRUE', 'true', 'True', '0', 'f', 'F', 'FALSE', 'false', 'False', 'tRUE', 'yes'].map((text) =>
    fileCase(`recursive=${text}`, get(`@?recursive=${text}`)),
  ),
  ...['prevIndex', 'waitIndex', 'ttl'].flatMap((name) =>
    ['x', '', '-1', '+1', '1.5', '0x1', ' 1', '18446744073709551616'].map((text) =>
      fileCase(`${name}=${text}`, put('@/f', `value=x&${name}=${encodeURIComponent(text)}`)),
    ),
  ),
  fileCase('an empty prevValue', put('@/f?prevValue=', 'value=x')),
  fileCase('prevIndex 0', put('@/f?prevIndex=0', 'value=x')),
  fileCase('the largest prevIndex', put('@/f?prevIndex=18446744073709551615', 'value=x')),
  fileCase('wait in a put', put('@/f?wait=true', 'value=x')),
  fileCase('wait in a head', head('@/f?wait=true')),
  fileCase('wait with quorum is a read', get('@/f?wait=true&quorum=true')),
  fileCase('refresh with a value', put('@/f', 'value=x&refresh=true&ttl=5')),
  fileCase('refresh with an empty value', put('@/f', 'value=&refresh=true&ttl=500')),
  fileCase('refresh without a TTL', put('@/f', 'refresh=true')),
  fileCase('refresh with an empty TTL', put('@/f', 'refresh=true&ttl=')),
  fileCase('an invalid escape', put('@/f?x=%zz', 'value=x')),
  fileCase('half an escape', put('@/f?x=%4', 'value=x')),
  fileCase('a semicolon', put('@/f?x=1;y=2', 'value=x')),
  fileCase('an invalid escape in the body', put('@/f', 'value=%q')),
  fileCase('two mistakes', put('@/f?recursive=x&prevIndex=x', 'value=x')),
  fileCase('two mistakes in the opposite order', put('@/f?prevIndex=x&recursive=x&prevValue=', 'value=x')),
  fileCase('the body overrides the query', put('@/f?value=query', 'value=body')),
  fileCase('the first value wins', put('@/f?value=one&value=two')),
  fileCase('the query alone', put('@/f?value=query')),
  fileCase('a body of another type', { ...put('@/f', 'value=x'), headers: { 'Content-Type': 'text/plain' } }),
  fileCase('a body with a charset', {
    ...put('@/f', 'value=x'),
    headers: { 'Content-Type': 'application/x-www-form-urlencoded; charset=utf-8' },
  }),
  fileCase('a form in a delete is ignored', { ...del('@/f'), body: 'prevValue=other' }),
  fileCase('PATCH', { method: 'PATCH', path: '@/f' }),
  fileCase('an unknown parameter', put('@/f?nonsense=1', 'value=x&more=2')),
];

const sampleValues = ['plain', 'a b', 'ä€😀', '<a href="x">&</a>', '\\ " \n \t', '\u2028', '100%', 'x=y&z', '+'];

const edgeCases: readonly Case[] = [
  ...sampleValues.map((text) =>
    fileCase(`a value ${JSON.stringify(text)}`, put('@/f', `value=${encodeURIComponent(text)}`), get('@/f')),
  ),
  ...['a b', 'ä€', 'a+b', 'a&b', 'a.b', 'a-b', 'a=b', "a'b", 'a%b', '..a', '...'].map((text) =>
    fileCase(
      `a key ${text}`,
      put(`@/${encodeURIComponent(text)}`, 'value=x'),
      get(`@/${encodeURIComponent(text)}`),
      get('@'),
    ),
  ),
  fileCase('a key with an escaped slash', put('@/a%2Fb', 'value=x'), get('@/a/b')),
  fileCase('a trailing slash', put('@/f/', 'value=x'), get('@/f/'), get('@/')),
  fileCase('an empty component', put('@//f', 'value=x'), get('@//f?recursive=true'), get('@/x//y//')),
  fileCase('the root', put('/', 'value=x'), put('/?dir=true'), put('/?prevExist=true', 'value=x')),
  fileCase('deleting the root', del('/'), del('/?recursive=true'), del('/?dir=true')),
  fileCase('the root and comparisons', put('/?prevValue=x', 'value=y'), put('/?prevExist=false', 'value=y')),
  fileCase('hidden files', put('@/_h', 'value=x'), put('@/d/_h', 'value=x'), get('@?recursive=true'), get('@/_h')),
  fileCase('hidden directories', put('@/_d/x', 'value=x'), get('@'), get('@/_d'), get('@/_d?recursive=true')),
  fileCase('hidden in hidden', put('@/_d/_e/x', 'value=x'), get('@/_d'), get('@/_d/_e')),
  fileCase('only hidden things', put('@/d/_x', 'value=x'), get('@/d'), get('@?recursive=true'), del('@/d?dir=true')),
  fileCase(
    'a deep tree',
    put('@/a/b/c/d/e', 'value=1'),
    put('@/a/b/x', 'value=2'),
    put('@/a-b/x', 'value=3'),
    put('@/a.b', 'value=4'),
    get('@?recursive=true&sorted=true'),
    get('@/a?sorted=true'),
    get('@/a/b?recursive=true'),
    del('@/a?recursive=true'),
    get('@?recursive=true&sorted=true'),
  ),
  fileCase('sorted', ...['z', 'a', 'm', 'B', '0'].map((name) => put(`@/${name}`, 'value=x')), get('@?sorted=true')),
  fileCase('in order', post('@/q', 'value=1'), post('@/q', 'value=2'), post('@/q', 'value=3'), get('@/q?sorted=true')),
  fileCase('in order without values', post('@/q?noValueOnSuccess=true', 'value=1'), get('@/q')),
  fileCase(
    'a file in place of its directory',
    put('@/d/x', 'value=1'),
    del('@/d?recursive=true'),
    put('@/d', 'value=2'),
    get('@/d'),
  ),
  fileCase(
    'a directory in place of a file',
    put('@/f?dir=true'),
    put('@/f/x', 'value=1'),
    get('@/f'),
    del('@/f?dir=true'),
  ),
  fileCase(
    'a TTL that is removed and set again',
    put('@/f', 'value=1&ttl=500'),
    put('@/f?prevExist=true', 'value=1&ttl='),
    get('@/f'),
    put('@/f?prevExist=true', 'ttl=500'),
    get('@/f'),
    put('@/f', 'value=2'),
    get('@/f'),
  ),
  fileCase(
    'a TTL that is removed from a directory',
    put('@/d?dir=true&ttl=500'),
    put('@/d/x', 'value=1'),
    get('@/d'),
    put('@/d?dir=true&prevExist=true'),
    get('@?recursive=true&sorted=true'),
  ),
  fileCase(
    'createdIndex',
    put('@/c', 'value=1'),
    put('@/c?prevExist=true', 'value=2'),
    put('@/c?prevValue=2', 'value=3'),
    put('@/c', 'value=4'),
    put('@/c?prevExist=true', 'value=5'),
    get('@/c'),
    del('@/c'),
    put('@/c?prevExist=false', 'value=6'),
  ),
];

export const CASES: readonly Case[] = [...nodeCases, ...invalidCases, ...edgeCases];

/** A watch (`?wait=true`), with the steps to run before it starts and while it is open. */
export interface WatchCase {
  readonly name: string;
  readonly before: readonly Step[];
  /** The path and query. `#n` is replaced with the index at the start of the case plus n. */
  readonly wait: string;
  /** Steps to run after the watch has started. */
  readonly stepsDuringWatch: readonly Step[];
  /** The number of events to wait for. */
  readonly events: number;
}

const liveWatchCase = (
  name: string,
  wait: string,
  during: readonly Step[],
  before: readonly Step[] = [],
  events = 1,
): WatchCase => ({
  name,
  before,
  wait,
  stepsDuringWatch: [...during, put('@/end', 'value=end')],
  events,
});
const historicalWatchCase = (name: string, wait: string, before: readonly Step[]): WatchCase => ({
  name,
  before,
  wait,
  stepsDuringWatch: [],
  events: 1,
});

const treeSetup = [put('@/d/x', 'value=1'), put('@/d/e/y', 'value=2')];

export const WATCH_CASES: readonly WatchCase[] = [
  liveWatchCase('a set', '@/f?wait=true', [put('@/f', 'value=1')]),
  liveWatchCase('a set of an existing file', '@/f?wait=true', [put('@/f', 'value=2')], [put('@/f', 'value=1')]),
  liveWatchCase('a create', '@/f?wait=true', [put('@/f?prevExist=false', 'value=1')]),
  liveWatchCase('an update', '@/f?wait=true', [put('@/f?prevExist=true', 'value=2')], [put('@/f', 'value=1')]),
  liveWatchCase('a swap', '@/f?wait=true', [put('@/f?prevValue=1', 'value=2')], [put('@/f', 'value=1')]),
  liveWatchCase('a delete', '@/f?wait=true', [del('@/f')], [put('@/f', 'value=1')]),
  liveWatchCase('a delete on a comparison', '@/f?wait=true', [del('@/f?prevValue=1')], [put('@/f', 'value=1')]),
  liveWatchCase('a set with a TTL', '@/f?wait=true', [put('@/f', 'value=1&ttl=500')]),
  liveWatchCase(
    'a set that removes the TTL',
    '@/f?wait=true',
    [put('@/f', 'value=1')],
    [put('@/f', 'value=1&ttl=500')],
  ),
  liveWatchCase('a TTL that ends', '@/f?wait=true', [], [put('@/f', 'value=1&ttl=1')]),
  liveWatchCase('an in-order key', '@/q?wait=true&recursive=true', [post('@/q', 'value=1')]),
  liveWatchCase('a directory', '@/d?wait=true', [put('@/d?dir=true')]),
  liveWatchCase('a directory of a directory', '@/d?wait=true&recursive=true', [put('@/d/e?dir=true')]),
  liveWatchCase('a directory in place of a file', '@/f?wait=true', [put('@/f?dir=true')], [put('@/f', 'value=1')]),
  liveWatchCase('a new TTL of a directory', '@/d?wait=true', [put('@/d?dir=true&prevExist=true&ttl=500')], treeSetup),
  liveWatchCase('a deleted directory', '@/d?wait=true', [del('@/d?recursive=true')], treeSetup),
  liveWatchCase('a deleted empty directory', '@/d?wait=true', [del('@/d?dir=true')], [put('@/d?dir=true')]),
  liveWatchCase('a file in a deleted directory', '@/d/x?wait=true', [del('@/d?recursive=true')], treeSetup),
  liveWatchCase('a directory in a deleted directory', '@/d/e?wait=true', [del('@/d?recursive=true')], treeSetup),
  liveWatchCase(
    'the subtree of a deleted directory',
    '@/d/e?wait=true&recursive=true',
    [del('@/d?recursive=true')],
    treeSetup,
  ),
  liveWatchCase(
    'a directory whose TTL ends',
    '@/d?wait=true',
    [],
    [put('@/d?dir=true&ttl=1'), put('@/d/x', 'value=1')],
  ),
  liveWatchCase(
    'a file in a directory whose TTL ends',
    '@/d/x?wait=true',
    [],
    [put('@/d?dir=true&ttl=1'), put('@/d/x', 'value=1')],
  ),
  liveWatchCase('a change in the subtree', '@?wait=true&recursive=true', [put('@/a/b/c', 'value=1')]),
  liveWatchCase(
    'a directory, but not the files in it',
    '@/d?wait=true',
    [put('@/d/x', 'value=2'), put('@/d?dir=true&prevExist=true')],
    treeSetup,
  ),
  liveWatchCase(
    'a subtree, but not its neighbours',
    '@/d?wait=true&recursive=true',
    [put('@/d-e', 'value=1'), put('@/dd', 'value=1'), put('@/d/z', 'value=1')],
    treeSetup,
  ),
  liveWatchCase('a subtree, but not its hidden files', '@?wait=true&recursive=true', [
    put('@/_h', 'value=1'),
    put('@/d/_h/x', 'value=1'),
    put('@/v', 'value=2'),
  ]),
  liveWatchCase('a hidden file by its name', '@/_h?wait=true', [put('@/_h', 'value=1')]),
  liveWatchCase('a file in a hidden directory', '@/_h?wait=true&recursive=true', [put('@/_h/x', 'value=1')]),
  liveWatchCase(
    'the next set, but not a refresh',
    '@/f?wait=true',
    [put('@/f', 'ttl=500&refresh=true'), put('@/f', 'value=2')],
    [put('@/f', 'value=1')],
  ),
  liveWatchCase(
    'the next set, but not a failed swap',
    '@/f?wait=true',
    [put('@/f?prevValue=9', 'value=2'), put('@/f', 'value=3')],
    [put('@/f', 'value=1')],
  ),
  liveWatchCase(
    'the next set, but not a read',
    '@/f?wait=true',
    [get('@/f'), put('@/f', 'value=3')],
    [put('@/f', 'value=1')],
  ),
  liveWatchCase(
    'a stream',
    '@?wait=true&recursive=true&stream=true',
    [put('@/a', 'value=1'), put('@/b', 'value=2'), del('@/a')],
    [],
    4,
  ),
  liveWatchCase(
    'a stream of one file',
    '@/f?wait=true&stream=true',
    [put('@/f', 'value=1'), put('@/g', 'value=2'), del('@/f')],
    [],
    2,
  ),
  liveWatchCase('a future index', '@/f?wait=true&waitIndex=#3', [
    put('@/f', 'value=1'),
    put('@/f', 'value=2'),
    put('@/f', 'value=3'),
  ]),
  historicalWatchCase('a past set', '@/f?wait=true&waitIndex=#1', [put('@/f', 'value=1')]),
  historicalWatchCase('the first of two past sets', '@/f?wait=true&waitIndex=#1', [
    put('@/f', 'value=1'),
    put('@/f', 'value=2'),
  ]),
  historicalWatchCase('the second of two past sets', '@/f?wait=true&waitIndex=#2', [
    put('@/f', 'value=1'),
    put('@/f', 'value=2'),
  ]),
  historicalWatchCase('a past delete', '@/f?wait=true&waitIndex=#2', [put('@/f', 'value=1'), del('@/f')]),
  historicalWatchCase('a past update', '@/f?wait=true&waitIndex=#2', [
    put('@/f', 'value=1'),
    put('@/f?prevExist=true', 'value=2'),
    put('@/f', 'value=3'),
  ]),
  historicalWatchCase('a past swap', '@/f?wait=true&waitIndex=#2', [
    put('@/f', 'value=1'),
    put('@/f?prevValue=1', 'value=2'),
    put('@/f', 'value=3'),
  ]),
  historicalWatchCase('a past delete with a comparison', '@/f?wait=true&waitIndex=#2', [
    put('@/f', 'value=1'),
    del('@/f?prevValue=1'),
    put('@/f', 'value=3'),
  ]),
  historicalWatchCase('the set after a past refresh', '@/f?wait=true&waitIndex=#2', [
    put('@/f', 'value=1'),
    put('@/f', 'ttl=500&refresh=true'),
    put('@/f', 'value=3'),
  ]),
  historicalWatchCase('a past set with a TTL', '@/f?wait=true&waitIndex=#1', [
    put('@/f', 'value=1&ttl=500'),
    put('@/f', 'value=3'),
  ]),
  historicalWatchCase('a past directory', '@/d?wait=true&waitIndex=#1', [put('@/d?dir=true'), put('@/d/x', 'value=1')]),
  historicalWatchCase('a past change in a subtree', '@/d?wait=true&recursive=true&waitIndex=#1', [
    put('@/f', 'value=1'),
    put('@/d/x', 'value=1'),
  ]),
  historicalWatchCase('a file in a directory deleted in the past', '@/d/x?wait=true&waitIndex=#2', [
    put('@/d/x', 'value=1'),
    del('@/d?recursive=true'),
  ]),
  historicalWatchCase('a directory deleted in the past', '@/d?wait=true&waitIndex=#2', [
    put('@/d/x', 'value=1'),
    del('@/d?recursive=true'),
  ]),
  historicalWatchCase('a past in-order key', '@/q?wait=true&recursive=true&waitIndex=#1', [
    post('@/q', 'value=1'),
    post('@/q', 'value=2'),
  ]),
  historicalWatchCase('a directory that has replaced a file', '@/f?wait=true&waitIndex=#2', [
    put('@/f', 'value=1'),
    put('@/f?dir=true'),
  ]),
];
