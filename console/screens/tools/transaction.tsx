import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { CopyAs } from '../../parts/copy-as.tsx';
import { fromText, shown } from '../../store/bytes.ts';
import { callCommands } from '../../store/call-commands.ts';
import { pairOf, type WirePair } from '../../store/keys.ts';
import { rpc } from '../../store/session.ts';
import { t } from '../../text/text.ts';
import { Tool, useWork, Why } from './tool.tsx';

const EXAMPLE = `if version(/leader) = 0
then put /leader me
else get /leader`;

interface Answer {
  readonly succeeded?: boolean;
  readonly header: { readonly revision: string };
  readonly responses?: readonly { readonly response_range?: { readonly kvs?: readonly WirePair[] } }[];
}

/** Runs a transaction written as `if`, `then`, and `else` lines. */
export function Transaction(): JSX.Element {
  const work = useWork();
  const [why, setWhy] = useState('');
  const [text, setText] = useState('');
  const run = (event: Event) => {
    event.preventDefault();
    work.run(async () => {
      const answer = await rpc<Answer>('kv/txn', parseTransaction(text), why);
      const pairs = (answer.responses ?? []).flatMap(({ response_range: range }) => (range?.kvs ?? []).map(pairOf));
      const read = pairs.map(({ key, value }) => `${shown(key)} = ${shown(value)}`).join('\n');
      const which = answer.succeeded === true ? t('The conditions were met.') : t('The conditions were not met.');
      return `${which} ${t('Revision {n}', { n: Number(answer.header.revision) })}\n${read}`.trimEnd();
    });
  };
  return (
    <Tool
      title={t('Transaction')}
      text={t('Update several keys atomically if all conditions are met. Start each line with if, then or else.')}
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
          <Why onChange={setWhy} />
          <button type="submit" class="btn" disabled={work.busy}>
            {t('Run')}
          </button>
          <CopyAs filled commands={() => callCommands({ path: 'kv/txn', request: parseTransaction(text) })} />
        </div>
      </form>
    </Tool>
  );
}

const CONDITION = /^(version|mod|create|value)\((\S+)\)\s*(=|!=|<|>)\s*(.+)$/;
const RESULTS = { '=': 'EQUAL', '!=': 'NOT_EQUAL', '<': 'LESS', '>': 'GREATER' } as const;
const FIELDS = { version: 'version', mod: 'mod_revision', create: 'create_revision', value: 'value' } as const;

/** Throws an Error that identifies the invalid line. */
export function parseTransaction(text: string): object {
  const parts = new Map<string, object[]>(['if', 'then', 'else'].map((word) => [word, []]));
  for (const [i, line] of text.split('\n').entries()) {
    if (line.trim() === '') continue;
    const [, word, rest] = /^\s*(if|then|else)\s+(.*?)\s*$/.exec(line) ?? [];
    const part = word === 'if' ? condition(rest!) : operation(rest ?? '');
    if (word === undefined || part === undefined) {
      throw new Error(
        t('line {n}: expected "if version(KEY) = 0", "then put KEY VALUE", "get KEY" or "delete KEY"', { n: i + 1 }),
      );
    }
    parts.get(word)!.push(part);
  }
  return { compare: parts.get('if'), success: parts.get('then'), failure: parts.get('else') };
}

function condition(text: string): object | undefined {
  const [, target, key, sign, wanted] = CONDITION.exec(text) ?? [];
  if (target === undefined) return undefined;
  if (target !== 'value' && !/^\d+$/.test(wanted!)) return undefined;
  return {
    key: btoa(fromText(key!)),
    target: target.toUpperCase(),
    result: RESULTS[sign as keyof typeof RESULTS],
    [FIELDS[target as keyof typeof FIELDS]]: target === 'value' ? btoa(fromText(wanted!)) : wanted,
  };
}

function operation(text: string): object | undefined {
  const [, verb, name, value] = /^(put|get|delete)\s+(\S+)(?:\s+(.*))?$/.exec(text) ?? [];
  if (verb === undefined || (verb === 'put') !== (value !== undefined)) return undefined;
  const key = btoa(fromText(name!));
  if (verb === 'put') return { request_put: { key, value: btoa(fromText(value!)) } };
  return verb === 'get' ? { request_range: { key } } : { request_delete_range: { key } };
}
