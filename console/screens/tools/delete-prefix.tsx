import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { Confirm } from '../../parts/confirm.tsx';
import { type Bytes, fromText, prefixEnd } from '../../store/bytes.ts';
import { deleteRangeCommands } from '../../store/commands.ts';
import { readPrefix } from '../../store/keys.ts';
import { rpc } from '../../store/session.ts';
import { count, t } from '../../text/text.ts';
import { Tool, useWork, Why } from './tool.tsx';

/** Keys deleted per request, so that no single change is too large. */
const BATCH = 1000;

interface Question {
  readonly text: string;
  readonly keys: number;
}

export function DeletePrefix(): JSX.Element {
  const work = useWork();
  const [question, ask] = useState<Question>();
  const [why, setWhy] = useState('');
  const submit = (event: Event) => {
    event.preventDefault();
    const text = new FormData(event.currentTarget as HTMLFormElement).get('prefix') as string;
    work.run(async () => {
      const { count: keys } = await readPrefix(fromText(text), { count_only: true });
      if (keys === 0) return t('No keys match this prefix.');
      ask({ text, keys });
      return '';
    });
  };
  const remove = ({ text, keys }: Question) =>
    work.run(async (tell) => {
      const deleted = await deletePrefix(fromText(text), why, (n) => tell(t('{n} of {all} deleted', { n, all: keys })));
      return count(deleted, '{n} key deleted', '{n} keys deleted');
    });
  return (
    <Tool
      title={t('Delete keys')}
      text={t('Delete all keys under a prefix. You can review the number of keys before they are deleted.')}
      work={work}
    >
      <form class="acts" onSubmit={submit}>
        <input class="field mono" name="prefix" required placeholder="/config/old/" aria-label={t('Prefix')} />
        <button type="submit" class="btn danger" disabled={work.busy}>
          {t('Delete…')}
        </button>
      </form>
      {question === undefined ? null : (
        <Confirm
          title={count(question.keys, 'Delete {n} key?', 'Delete {n} keys?')}
          button={t('Delete')}
          typed={question.text}
          commands={() => deleteRangeCommands(fromText(question.text))}
          onConfirm={() => remove(question)}
          onClose={() => ask(undefined)}
        >
          <p class="typed">
            <Why onChange={setWhy} />
          </p>
        </Confirm>
      )}
    </Tool>
  );
}

async function deletePrefix(prefix: Bytes, reason: string, onDeleted: (keys: number) => void): Promise<number> {
  let all = 0;
  for (;;) {
    const { pairs, count: left } = await readPrefix(prefix, { limit: String(BATCH), keys_only: true });
    const last = pairs.at(-1);
    if (last === undefined) return all;
    const end = left > pairs.length ? `${last.key}\0` : prefixEnd(prefix);
    const { deleted } = await rpc<{ deleted?: string }>(
      'kv/deleterange',
      { key: btoa(prefix), range_end: btoa(end) },
      reason,
    );
    all += Number(deleted ?? 0);
    onDeleted(all);
  }
}
