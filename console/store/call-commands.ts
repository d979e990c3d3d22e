/** Formats JSON gateway calls as shell commands and TypeScript client code. */
import { fromText, prefixEnd, toText } from './bytes.ts';
import { type Commands, formatRosterctlCommand, quoteForShell } from './commands.ts';
import { formatLeaseId } from './leases.ts';
import { session } from './session.ts';

/** `path` omits `/v3/`. The request must not contain a password, because users paste these commands elsewhere. */
export interface GatewayCall {
  readonly path: string;
  readonly request: object;
}

/** Placeholder for the password in a copied call. */
export const PASSWORD_PLACEHOLDER = 'PASSWORD';

export function formatCallCommands({ path, request }: GatewayCall): Commands {
  const url = `${location.origin}/v3/${path}`;
  const body = JSON.stringify(request);
  const isAuthEnabled = session.value?.auth === true;
  const headers = isAuthEnabled ? ' headers: { Authorization: token },' : '';
  return {
    rosterctl: formatRosterctlCommand(ROSTERCTL_ARGS[path]!(request)),
    curl: `curl ${isAuthEnabled ? '-H "Authorization: $TOKEN" ' : ''}-d ${quoteForShell(body)} ${quoteForShell(url)}`,
    TypeScript:
      CLIENT_SNIPPETS[path]?.(request) ??
      `await fetch(${JSON.stringify(url)}, { method: 'POST',${headers} body: JSON.stringify(${body}) });`,
  };
}

/** Joins several calls into one sequential script. */
export function joinCallCommands(calls: readonly GatewayCall[]): Commands {
  const perCall = calls.map(formatCallCommands);
  const joined = (name: keyof Commands) => perCall.map((commands) => commands[name]).join('\n');
  return { rosterctl: joined('rosterctl'), curl: joined('curl'), TypeScript: joined('TypeScript') };
}

interface RequestFields {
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
const ROSTERCTL_ARGS: Readonly<Record<string, (fields: RequestFields) => string>> = {
  'kv/txn': formatTransaction,
  'kv/compaction': ({ revision }) => `compaction ${revision}`,
  'lease/revoke': ({ ID }) => `lease revoke ${formatLeaseId(ID!)}`,
  'cluster/member/add': ({ peerURLs }) => `member add new --learner --peer-urls ${quoteForShell(peerURLs!.join())}`,
  'cluster/member/remove': ({ ID }) => `member remove ${formatLeaseId(ID!)}`,
  'cluster/member/promote': ({ ID }) => `member promote ${formatLeaseId(ID!)}`,
  'maintenance/transfer-leadership': ({ targetID }) => `move-leader ${formatLeaseId(targetID!)}`,
  'maintenance/snapshot': () => 'snapshot save roster.db',
  'auth/enable': () => 'auth enable',
  'auth/disable': () => 'auth disable',
  'auth/user/add': ({ name }) => `user add ${quoteText(name)}`,
  'auth/user/changepw': ({ name }) => `user passwd ${quoteText(name)}`,
  'auth/user/delete': ({ name }) => `user delete ${quoteText(name)}`,
  'auth/user/grant': ({ user, role }) => `user grant-role ${quoteText(user)} ${quoteText(role)}`,
  'auth/user/revoke': ({ name, role }) => `user revoke-role ${quoteText(name)} ${quoteText(role)}`,
  'auth/role/add': ({ name }) => `role add ${quoteText(name)}`,
  'auth/role/delete': ({ role }) => `role delete ${quoteText(role)}`,
  'auth/role/grant': ({ name, perm }) =>
    `role grant-permission ${quoteText(name)} ${perm!.permType.toLowerCase()} ${formatRange(perm!.key, perm!.range_end)}`,
  'auth/role/revoke': ({ role, key, range_end }) =>
    `role revoke-permission ${quoteText(role)} ${formatRange(key!, range_end!)}`,
};

/** Calls that have a dedicated client method. The client has none for members or users. */
const CLIENT_SNIPPETS: Readonly<Record<string, (fields: RequestFields) => string>> = {
  'kv/compaction': ({ revision }) => `await client.compact(${revision});`,
  'lease/revoke': ({ ID }) => `await client.leaseRevoke(0x${formatLeaseId(ID!)}n);`,
};

const quoteText = (text = '') => quoteForShell(fromText(text));

function formatRange(key64: string, end64: string): string {
  const [key, end] = [atob(key64), atob(end64)];
  if (end === '') return quoteForShell(key);
  if (end === '\0') return key === '\0' ? "--prefix ''" : `--from-key ${quoteForShell(key)}`;
  return end === prefixEnd(key) ? `--prefix ${quoteForShell(key)}` : `${quoteForShell(key)} ${quoteForShell(end)}`;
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

const OPERATORS = { EQUAL: '=', NOT_EQUAL: '!=', LESS: '<', GREATER: '>' } as const;

/** rosterctl reads a transaction from stdin as three lists, each terminated by an empty line. */
function formatTransaction({ compare = [], success = [], failure = [] }: RequestFields): string {
  const conditions = compare.map(({ key, target, result, value, version, mod_revision, create_revision }) => {
    const operand = value === undefined ? `"${version ?? mod_revision ?? create_revision}"` : toGoLiteral(value);
    return `${target.toLowerCase()}(${toGoLiteral(key)}) ${OPERATORS[result]} ${operand}`;
  });
  const lines = [...conditions, '', ...success.map(formatOperation), '', ...failure.map(formatOperation), ''];
  return `txn <<'END'\n${lines.join('\n')}\nEND`;
}

function formatOperation({ request_put: put, request_range: get, request_delete_range: del }: Operation): string {
  if (put !== undefined) return `put ${toGoLiteral(put.key)} ${toGoLiteral(put.value)}`;
  return get === undefined ? `del ${toGoLiteral(del!.key)}` : `get ${toGoLiteral(get.key)}`;
}

/** Formats a Go string literal. JSON escapes are also valid in Go. */
function toGoLiteral(base64: string): string {
  const bytes = atob(base64);
  const text = toText(bytes);
  if (text !== undefined) return JSON.stringify(text);
  return `"${bytes.replace(/[^ -~]|["\\]/g, (byte) => `\\x${byte.charCodeAt(0).toString(16).padStart(2, '0')}`)}"`;
}
