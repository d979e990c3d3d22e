import { type ErrorCode, GrpcStatus, rosterError } from '../../../core/errors.ts';
import { formatCode, formatPage, formatTable } from '../common/markdown.ts';
import type { ReferenceSection } from '../common/section.ts';
import { AUTH_REMEDIES, CLUSTER_REMEDIES, HTTP_CODES, KEY_REMEDIES, REMEDIES, TOKEN_REMEDIES } from './remedies.ts';

const SUMMARY = `Every error code, with its message, status and remedy. Errors use etcd's messages and gRPC statuses. The
[client library](../client.md) and the [HTTP API](../http.md) also return the code. Unlisted errors have the code \`Other\`. Commands
such as \`user list\` belong to \`rosterctl\`.`;

const HTTP_INTRODUCTION = `\`/kv\` and \`/config\` return errors as \`{"error":"...","code":"...","hint":"..."}\`, with these additional codes and
statuses:`;

const HTTP_STATUSES = [
  ['400', 'The request is invalid. Unknown query parameters are rejected.'],
  ['401, 403', 'Authentication failed, or permission was denied.'],
  ['404', 'The key (`KeyNotFound`), lease (`LeaseNotFound`) or configuration path (`BadPath`) does not exist.'],
  ['405', 'The method is unsupported.'],
  ['410', 'Revisions before `compactRevision` have been compacted.'],
  ['412', 'A precondition failed.'],
  ['413', 'The request or configuration is too large.'],
  [
    '429, 503',
    'The member is overloaded or cannot serve the request. Retry, or use another member. After a timeout, a write may still take effect.',
  ],
  ['431', 'The path and headers exceed 64 KiB. Use gRPC.'],
  ['507', 'The store is out of space.'],
];

const STATUS_NAMES = new Map(Object.entries(GrpcStatus).map(([name, status]) => [status, name]));

export function generateErrors(): ReferenceSection {
  const httpRows = Object.entries(HTTP_CODES).map(([code, columns]) => [formatCode(code), ...columns]);
  const page = formatPage('errors', 'Error codes', SUMMARY, [
    '## Keys, leases and watches',
    formatErrors(KEY_REMEDIES),
    '## Authentication',
    formatErrors(AUTH_REMEDIES),
    '## Tokens and enrollment',
    formatErrors(TOKEN_REMEDIES),
    '## Cluster',
    'After a timeout, a write may still take effect, so read the key before you retry.',
    formatErrors(CLUSTER_REMEDIES),
    '## HTTP errors',
    HTTP_INTRODUCTION,
    formatTable(['Code', 'HTTP status', 'Cause or remedy'], httpRows),
    formatTable(['HTTP status', 'Meaning'], HTTP_STATUSES),
  ]);
  const entries = [
    ...Object.entries(REMEDIES).map(([name, description]) => ({ kind: 'error', scope: '', name, description })),
    ...Object.entries(HTTP_CODES).map(([name, [, description]]) => ({
      kind: 'error',
      scope: 'HTTP',
      name,
      description,
    })),
  ];
  return { files: [page], entries };
}

function formatErrors(remedies: Partial<Record<ErrorCode, string>>): string {
  const rows = (Object.keys(remedies) as ErrorCode[]).map((code) => {
    const { message, status } = rosterError(code);
    return [formatCode(code), formatCode(message), STATUS_NAMES.get(status)!, REMEDIES[code]];
  });
  return formatTable(['Code', 'Message', 'gRPC status', 'Cause or remedy'], rows);
}
