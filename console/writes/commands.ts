/** The commands that are equivalent to a write, including its release or canary. */
import { buildEditCommands } from '../releases/commands.ts';
import { joinCallCommands } from '../store/call-commands.ts';
import { type Commands, formatDeleteCommands, formatSaveCommands } from '../store/commands.ts';
import { toGatewayRequest } from '../store/model-store.ts';
import { isCanaryAudience, type ReviewedEdit } from '../store/reviewed-edit.ts';
import { listDirectEdits, listTransactions, selectEdits, type WriteRequest } from './key-writer.ts';

export function formatWriteCommands({ edits, audience, reviewed }: WriteRequest, reason = ''): Commands {
  const canary = isCanaryAudience(audience) ? audience : undefined;
  if (audience === 'keys' || (reviewed.length === 0 && canary === undefined))
    return formatDirectCommands(edits, reason);
  const direct = canary === undefined ? listDirectEdits(edits, reviewed) : [];
  const formatPart = (part: readonly ReviewedEdit[]) => (part.length === 0 ? [] : [formatDirectCommands(part, reason)]);
  const parts = [
    ...formatPart(direct.filter(({ value }) => value !== undefined)),
    ...reviewed.map(({ state: { prefix } }) => buildEditCommands(prefix, selectEdits(edits, prefix), reason, canary)),
    ...formatPart(direct.filter(({ value }) => value === undefined)),
  ];
  return { rosterctl: parts.map(({ rosterctl }) => rosterctl).join('\n'), curl: '', TypeScript: '' };
}

function formatDirectCommands(edits: readonly ReviewedEdit[], reason: string): Commands {
  const [edit] = edits;
  if (edit === undefined || edits.length > 1 || edit.original !== undefined)
    return joinCallCommands(
      listTransactions(edits).map((each) => ({ path: 'kv/txn', request: toGatewayRequest(each) })),
    );
  const { key, value, modRevision, lease } = edit;
  return value === undefined
    ? formatDeleteCommands(key, modRevision, reason)
    : formatSaveCommands(key, value, modRevision, reason, lease);
}
