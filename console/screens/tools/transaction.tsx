import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { CopyAs } from '../../components/copy-as.tsx';
import { fromText, toDisplayText } from '../../store/bytes.ts';
import { formatCallCommands } from '../../store/call-commands.ts';
import { decodeKeyValue, type WirePair } from '../../store/keys.ts';
import { rpc } from '../../store/session.ts';
import { t } from '../../text/text.ts';
import { ReasonInput, Tool, useTask } from './tool.tsx';

const EXAMPLE = `if version(/leader) = 0
then put /leader me
else get /leader`;

interface TxnResponse {
  readonly succeeded?: boolean;
  readonly header: { readonly revision: string };
  readonly responses?: readonly { readonly response_range?: { readonly kvs?: readonly WirePair[] } }[];
}

/** Runs a transaction written as `if`, `then`, and `else` lines. */
export function Transaction(): JSX.Element {
  const work = useTask();
  const [reason, setReason] = useState('');
  const [text, setText] = useState('');
  const run = (event: Event) => {
    event.preventDefault();
    work.run(async () => {
      const response = await rpc<TxnResponse>('kv/txn', parseTransaction(text), reason);
      const pairs = (response.responses ?? []).flatMap(({ response_range: range }) =>
        (range?.kvs ?? []).map(decodeKeyValue),
      );
      const read = pairs.map(({ key, value }) => `${toDisplayText(key)} = ${toDisplayText(value)}`).join('\n');
      const outcome = response.succeeded === true ? t('The conditions were met.') : t('The conditions were not met.');
      return `${outcome} ${t('Revision {n}', { n: Number(response.header.revision) })}\n${read}`.trimEnd();
    });
  };
  return (
    <Tool
      title={t('Transaction')}
      text={`${t('Update several keys atomically if all conditions are met. Start each line with if, then or else.')} ${t('A transaction never publishes a release.')}`}
      work={work}
    >
      <form onSubmit={run}>
        <textarea
          class="field mono"
          rows={5}
          spellcheck={false}
          aria-label={t('Transaction')}
          value={text}
          placeholder={EXAMPLE}
          required
          onInput={(event) => setText(event.currentTarget.value)}
        />
        <div class="acts">
          <ReasonInput onChange={setReason} />
          <button type="submit" class="btn" disabled={work.busy}>
            {t('Run')}
          </button>
          <CopyAs
            requiresInput
            commands={() => formatCallCommands({ path: 'kv/txn', request: parseTransaction(text) })}
          />
        </div>
      </form>
    </Tool>
  );
}

const CONDITION = /^(version|mod|create|value)\((\S+)\)\s*(=|!=|<|>)\s*(.+)$/;
const COMPARE_RESULTS = { '=': 'EQUAL', '!=': 'NOT_EQUAL', '<': 'LESS', '>': 'GREATER' } as const;
const COMPARE_FIELDS = { version: 'version', mod: 'mod_revision', create: 'create_revision', value: 'value' } as const;

/** Throws an Error that identifies the invalid line. */
export function parseTransaction(text: string): object {
  const parts = new Map<string, object[]>(['if', 'then', 'else'].map((word) => [word, []]));
  for (const [i, line] of text.split('\n').entries()) {
    if (line.trim() === '') continue;
    const [, word, rest] = /^\s*(if|then|else)\s+(.*?)\s*$/.exec(line) ?? [];
    const part = word === 'if' ? parseCondition(rest!) : parseOperation(rest ?? '');
    if (word === undefined || part === undefined) {
      throw new Error(
        t('line {n}: expected "if version(KEY) = 0", "then put KEY VALUE", "get KEY" or "delete KEY"', { n: i + 1 }),
      );
    }
    parts.get(word)!.push(part);
  }
  return { compare: parts.get('if'), success: parts.get('then'), failure: parts.get('else') };
}

function parseCondition(text: string): object | undefined {
  const [, target, key, sign, operand] = CONDITION.exec(text) ?? [];
  if (target === undefined) return undefined;
  if (target !== 'value' && !/^\d+$/.test(operand!)) return undefined;
  return {
    key: btoa(fromText(key!)),
    target: target.toUpperCase(),
    result: COMPARE_RESULTS[sign as keyof typeof COMPARE_RESULTS],
    [COMPARE_FIELDS[target as keyof typeof COMPARE_FIELDS]]: target === 'value' ? btoa(fromText(operand!)) : operand,
  };
}

function parseOperation(text: string): object | undefined {
  const [, verb, name, value] = /^(put|get|delete)\s+(\S+)(?:\s+(.*))?$/.exec(text) ?? [];
  if (verb === undefined || (verb === 'put') !== (value !== undefined)) return undefined;
  const key = btoa(fromText(name!));
  if (verb === 'put') return { request_put: { key, value: btoa(fromText(value!)) } };
  return verb === 'get' ? { request_range: { key } } : { request_delete_range: { key } };
}
