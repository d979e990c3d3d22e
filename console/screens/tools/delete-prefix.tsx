import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { Confirm } from '../../components/confirm.tsx';
import { type Bytes, fromText, prefixEnd } from '../../store/bytes.ts';
import { formatDeleteRangeCommands } from '../../store/commands.ts';
import { readPrefix } from '../../store/keys.ts';
import { rpc } from '../../store/session.ts';
import { pluralize, t } from '../../text/text.ts';
import { ReasonInput, Tool, useTask } from './tool.tsx';

/** Keys deleted per request, so that no single change is too large. */
const BATCH_SIZE = 1000;

interface PendingDeletion {
  readonly text: string;
  readonly keys: number;
}

export function DeletePrefix(): JSX.Element {
  const work = useTask();
  const [pending, setPending] = useState<PendingDeletion>();
  const [deleteReason, setDeleteReason] = useState('');
  const submit = (event: Event) => {
    event.preventDefault();
    const text = new FormData(event.currentTarget as HTMLFormElement).get('prefix') as string;
    work.run(async () => {
      const { count: keys } = await readPrefix(fromText(text), { count_only: true });
      if (keys === 0) return t('No keys match this prefix.');
      setPending({ text, keys });
      return '';
    });
  };
  const remove = ({ text, keys }: PendingDeletion) =>
    work.run(async (report) => {
      const deleted = await deletePrefix(fromText(text), deleteReason, (n) =>
        report(t('{n} of {all} deleted', { n, all: keys })),
      );
      return pluralize(deleted, '{n} key deleted', '{n} keys deleted');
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
      {pending === undefined ? null : (
        <Confirm
          title={pluralize(pending.keys, 'Delete {n} key?', 'Delete {n} keys?')}
          button={t('Delete')}
          typed={pending.text}
          commands={() => formatDeleteRangeCommands(fromText(pending.text))}
          onConfirm={() => remove(pending)}
          onClose={() => setPending(undefined)}
        >
          <p class="typed">
            <ReasonInput onChange={setDeleteReason} />
          </p>
        </Confirm>
      )}
    </Tool>
  );
}

async function deletePrefix(prefix: Bytes, reason: string, onDeleted: (keys: number) => void): Promise<number> {
  let total = 0;
  for (;;) {
    const { pairs, count: left } = await readPrefix(prefix, { limit: String(BATCH_SIZE), keys_only: true });
    const last = pairs.at(-1);
    if (last === undefined) return total;
    const end = left > pairs.length ? `${last.key}\0` : prefixEnd(prefix);
    const { deleted } = await rpc<{ deleted?: string }>(
      'kv/deleterange',
      { key: btoa(prefix), range_end: btoa(end) },
      reason,
    );
    total += Number(deleted ?? 0);
    onDeleted(total);
  }
}
