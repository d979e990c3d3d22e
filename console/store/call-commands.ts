/** Formats JSON gateway calls as shell commands and TypeScript client code. */
import { fromText, prefixEnd, toText } from './bytes.ts';
import { type Commands, quoted, rosterctl } from './commands.ts';
import { leaseName } from './leases.ts';
import { session } from './session.ts';

/** `path` omits `/v3/`. The request must not contain a password, because users paste these commands elsewhere. */
export interface Call {
  readonly path: string;
  readonly request: object;
}

/** Placeholder for the password in a copied call. */
export const PASSWORD = 'PASSWORD';

export function callCommands({ path, request }: Call): Commands {
  const url = `${location.origin}/v3/${path}`;
  const body = JSON.stringify(request);
  const login = session.value?.auth === true;
  const headers = login ? ' headers: { Authorization: token },' : '';
  return {
    rosterctl: rosterctl(WORDS[path]!(request)),
    curl: `curl ${login ? '-H "Authorization: $TOKEN" ' : ''}-d ${quoted(body)} ${quoted(url)}`,
    TypeScript:
      CLIENT[path]?.(request) ??
      `await fetch(${JSON.stringify(url)}, { method: 'POST',${headers} body: JSON.stringify(${body}) });`,
  };
}

/** Joins several calls into one sequential script. */
export function allCommands(calls: readonly Call[]): Commands {
  const each = calls.map(callCommands);
  const joined = (name: keyof Commands) => each.map((commands) => commands[name]).join('\n');
  return { rosterctl: joined('rosterctl'), curl: joined('curl'), TypeScript: joined('TypeScript') };
}

interface Fields {
  readonly ID?: string;
  readonly targetID?: string;
  readonly revision?: string;
  readonly name?: string;
  readonly user?: string;
  readonly role?: string;
  readonly key?: string;
  readonly range_end?: string;
  readonly peerURLs?: readonly string[];
  readonly perm?: { readonly permType: string; readonly key: string; readonly range_end: string };
  readonly compare?: readonly Compare[];
  readonly success?: readonly Operation[];
  readonly failure?: readonly Operation[];
}

/** rosterctl arguments, keyed by RPC path. */
const WORDS: Readonly<Record<string, (fields: Fields) => string>> = {
  'kv/txn': transaction,
  'kv/compaction': ({ revision }) => `compaction ${revision}`,
  'lease/revoke': ({ ID }) => `lease revoke ${leaseName(ID!)}`,
  'cluster/member/add': ({ peerURLs }) => `member add new --learner --peer-urls ${quoted(peerURLs!.join())}`,
  'cluster/member/remove': ({ ID }) => `member remove ${leaseName(ID!)}`,
  'cluster/member/promote': ({ ID }) => `member promote ${leaseName(ID!)}`,
  'maintenance/transfer-leadership': ({ targetID }) => `move-leader ${leaseName(targetID!)}`,
  'maintenance/snapshot': () => 'snapshot save roster.db',
  'auth/enable': () => 'auth enable',
  'auth/disable': () => 'auth disable',
  'auth/user/add': ({ name }) => `user add ${word(name)}`,
  'auth/user/changepw': ({ name }) => `user passwd ${word(name)}`,
  'auth/user/delete': ({ name }) => `user delete ${word(name)}`,
  'auth/user/grant': ({ user, role }) => `user grant-role ${word(user)} ${word(role)}`,
  'auth/user/revoke': ({ name, role }) => `user revoke-role ${word(name)} ${word(role)}`,
  'auth/role/add': ({ name }) => `role add ${word(name)}`,
  'auth/role/delete': ({ role }) => `role delete ${word(role)}`,
  'auth/role/grant': ({ name, perm }) =>
    `role grant-permission ${word(name)} ${perm!.permType.toLowerCase()} ${range(perm!.key, perm!.range_end)}`,
  'auth/role/revoke': ({ role, key, range_end }) => `role revoke-permission ${word(role)} ${range(key!, range_end!)}`,
};

/** Calls that have a dedicated client method. The client has none for members or users. */
const CLIENT: Readonly<Record<string, (fields: Fields) => string>> = {
  'kv/compaction': ({ revision }) => `await client.compact(${revision});`,
  'lease/revoke': ({ ID }) => `await client.leaseRevoke(0x${leaseName(ID!)}n);`,
};

const word = (text = '') => quoted(fromText(text));

function range(key64: string, end64: string): string {
  const [key, end] = [atob(key64), atob(end64)];
  if (end === '') return quoted(key);
  if (end === '\0') return key === '\0' ? "--prefix ''" : `--from-key ${quoted(key)}`;
  return end === prefixEnd(key) ? `--prefix ${quoted(key)}` : `${quoted(key)} ${quoted(end)}`;
}

interface Compare {
  readonly key: string;
  readonly target: string;
  readonly result: 'EQUAL' | 'NOT_EQUAL' | 'LESS' | 'GREATER';
  readonly version?: string;
  readonly mod_revision?: string;
  readonly create_revision?: string;
  readonly value?: string;
}

interface Operation {
  readonly request_put?: { readonly key: string; readonly value: string };
  readonly request_range?: { readonly key: string };
  readonly request_delete_range?: { readonly key: string };
}

const SIGNS = { EQUAL: '=', NOT_EQUAL: '!=', LESS: '<', GREATER: '>' } as const;

/** rosterctl reads a transaction from stdin as three lists, each terminated by an empty line. */
function transaction({ compare = [], success = [], failure = [] }: Fields): string {
  const conditions = compare.map(({ key, target, result, value, version, mod_revision, create_revision }) => {
    const operand = value === undefined ? `"${version ?? mod_revision ?? create_revision}"` : goText(value);
    return `${target.toLowerCase()}(${goText(key)}) ${SIGNS[result]} ${operand}`;
  });
  const lines = [...conditions, '', ...success.map(operation), '', ...failure.map(operation), ''];
  return `txn <<'END'\n${lines.join('\n')}\nEND`;
}

function operation({ request_put: put, request_range: get, request_delete_range: del }: Operation): string {
  if (put !== undefined) return `put ${goText(put.key)} ${goText(put.value)}`;
  return get === undefined ? `del ${goText(del!.key)}` : `get ${goText(get.key)}`;
}

/** Formats a Go string literal. JSON escapes are also valid in Go. */
function goText(base64: string): string {
  const bytes = atob(base64);
  const text = toText(bytes);
  if (text !== undefined) return JSON.stringify(text);
  return `"${bytes.replace(/[^ -~]|["\\]/g, (byte) => `\\x${byte.charCodeAt(0).toString(16).padStart(2, '0')}`)}"`;
}
