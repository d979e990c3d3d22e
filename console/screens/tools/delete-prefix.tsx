import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { fromText } from '../../store/bytes.ts';
import { readAll } from '../../store/keys.ts';
import { toDeletion } from '../../store/move-keys.ts';
import type { ReviewedEdit } from '../../store/reviewed-edit.ts';
import { pluralize, t } from '../../text/text.ts';
import { WriteDialog } from '../../writes/write-dialog.tsx';
import { Tool, useTask } from './tool.tsx';

/** Keys per request. */
const PAGE_SIZE = 5000;

interface PendingDeletion {
  readonly text: string;
  readonly edits: readonly ReviewedEdit[];
}

export function DeletePrefix(): JSX.Element {
  const work = useTask();
  const [pending, setPending] = useState<PendingDeletion>();
  const submit = (event: Event) => {
    event.preventDefault();
    const text = new FormData(event.currentTarget as HTMLFormElement).get('prefix') as string;
    work.run(async (report) => {
      const onRead = (n: number) => report(pluralize(n, '{n} key read', '{n} keys read'));
      const { pairs } = await readAll(fromText(text), PAGE_SIZE, { keysOnly: true, onRead });
      if (pairs.length === 0) return t('No keys match this prefix.');
      setPending({ text, edits: pairs.map(toDeletion) });
      return '';
    });
  };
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
        <WriteDialog
          isDestructive
          title={pluralize(pending.edits.length, 'Delete {n} key?', 'Delete {n} keys?')}
          button={t('Delete')}
          typed={pending.text}
          edits={pending.edits}
          onDone={() => work.run(async () => pluralize(pending.edits.length, '{n} key deleted', '{n} keys deleted'))}
          onClose={() => setPending(undefined)}
        />
      )}
    </Tool>
  );
}
