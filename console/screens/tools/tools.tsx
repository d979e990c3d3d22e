/** Store-wide tools: export, import, prefix deletion, transactions, snapshots, and compaction. */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { Confirm } from '../../components/confirm.tsx';
import { CopyAs } from '../../components/copy-as.tsx';
import { fromText, toDisplayText, toText } from '../../store/bytes.ts';
import { formatCallCommands, type GatewayCall } from '../../store/call-commands.ts';
import { formatExportCommands } from '../../store/commands.ts';
import { revision } from '../../store/live.ts';
import { isRoot, readableRanges, writableRanges } from '../../store/permissions.ts';
import { rpc } from '../../store/session.ts';
import { exportPrefix, type ImportPlan, planImport, readSnapshot } from '../../store/transfer.ts';
import { formatSize } from '../../text/quantities.ts';
import { pluralize, t } from '../../text/text.ts';
import { WriteDialog } from '../../writes/write-dialog.tsx';
import { DeletePrefix } from './delete-prefix.tsx';
import { Tool, useTask } from './tool.tsx';
import { Transaction } from './transaction.tsx';
import './tools.css';

export function Screen(): JSX.Element {
  return (
    <main id="main" class="tools">
      <h1 class="title">{t('Tools')}</h1>
      <div class="halves">
        <div>
          {readableRanges.value.length > 0 ? <Export /> : null}
          {isRoot() ? <Snapshot /> : null}
          {writableRanges.value.length > 0 ? <Import /> : null}
        </div>
        {writableRanges.value.length > 0 ? (
          <div>
            <Transaction />
            <DeletePrefix />
            {isRoot() ? <Compaction /> : null}
          </div>
        ) : null}
      </div>
    </main>
  );
}

function Export(): JSX.Element {
  const work = useTask();
  const submit = (event: Event) => {
    event.preventDefault();
    const prefix = new FormData(event.currentTarget as HTMLFormElement).get('prefix') as string;
    work.run(async (report) => {
      const { text, skipped } = await exportPrefix(fromText(prefix), (n) =>
        report(pluralize(n, '{n} key read', '{n} keys read')),
      );
      const file = new Blob([text], { type: 'application/json' });
      downloadFile(file, `keys${prefix.replace(/[^\w.-]+/g, '-').replace(/-$/, '')}.json`);
      const size = formatSize(file.size);
      return skipped === 0
        ? t('Downloaded {size}', { size })
        : t('Downloaded {size}. Skipped leased keys, drains and route owners ({n}).', { size, n: skipped });
    });
  };
  return (
    <Tool
      isReadOnly
      title={t('Export')}
      text={t('Download the permanent keys under a prefix at a single revision, in the rosterctl export format.')}
      work={work}
    >
      <form class="acts" onSubmit={submit}>
        <input
          class="field mono"
          name="prefix"
          defaultValue={toText(readableRanges.value[0]?.prefix ?? '')}
          placeholder={t('all keys')}
          aria-label={t('Prefix')}
        />
        <button type="submit" class="btn" disabled={work.busy}>
          {t('Export')}
        </button>
        <CopyAs commands={(form) => formatExportCommands(fromText(form.get('prefix') as string))} />
      </form>
    </Tool>
  );
}

function downloadFile(content: Blob, name: string): void {
  const link = document.createElement('a');
  link.href = URL.createObjectURL(content);
  link.download = name;
  link.click();
  setTimeout(() => URL.revokeObjectURL(link.href), 10_000);
}

/** Maximum number of keys listed in an import plan. */
const LISTED_KEYS_MAX = 8;

function describeImport({ edits, same }: ImportPlan): string {
  const created = edits.filter(({ modRevision }) => modRevision === 0).length;
  return t('{created} to create, {replaced} to overwrite, {same} unchanged.', {
    created,
    replaced: edits.length - created,
    same,
  });
}

function Import(): JSX.Element {
  const work = useTask();
  const [plan, setPlan] = useState<ImportPlan>();
  const choose = (event: Event) => {
    const input = event.currentTarget as HTMLInputElement;
    const [file] = input.files ?? [];
    if (file === undefined) return;
    work.run(async (report) => {
      // Clearing the input lets the user select the same file again.
      const bytes = await file.arrayBuffer().finally(() => (input.value = ''));
      const found = await planImport(bytes, (n, all) => report(t('Compared {n} of {all} keys', { n, all })));
      if (found.edits.length === 0) return describeImport(found);
      setPlan(found);
      return '';
    });
  };
  return (
    <Tool
      title={t('Import')}
      text={t('Import keys from a JSON file. You can review the changes before they are applied.')}
      work={work}
    >
      <input
        type="file"
        accept="application/json,.json"
        aria-label={t('File to import')}
        disabled={work.busy}
        onChange={choose}
      />
      {plan === undefined ? null : (
        <WriteDialog
          title={t('Import')}
          button={pluralize(plan.edits.length, 'Import {n} key', 'Import {n} keys')}
          edits={plan.edits}
          conflict={t('A key has been modified since the preview. Select the file again.')}
          onDone={() => work.run(async () => pluralize(plan.edits.length, '{n} key written', '{n} keys written'))}
          onClose={() => setPlan(undefined)}
        >
          <p>{describeImport(plan)}</p>
          <ul class="mono planned">
            {plan.edits
              .toSorted((a, b) => Number(b.modRevision > 0) - Number(a.modRevision > 0))
              .slice(0, LISTED_KEYS_MAX)
              .map(({ key, modRevision }) => (
                <li key={key} class="clip">
                  {modRevision === 0 ? '+' : '~'} {toDisplayText(key)}
                </li>
              ))}
            {plan.edits.length > LISTED_KEYS_MAX ? (
              <li class="soft">{t('and {n} more', { n: plan.edits.length - LISTED_KEYS_MAX })}</li>
            ) : null}
          </ul>
        </WriteDialog>
      )}
    </Tool>
  );
}

function Snapshot(): JSX.Element {
  const work = useTask();
  const download = () =>
    work.run(async (report) => {
      const file = await readSnapshot((bytes) => report(t('{size} received', { size: formatSize(bytes) })));
      downloadFile(file, `roster-${revision.value}.db`);
      return t('Downloaded {size}', { size: formatSize(file.size) });
    });
  return (
    <Tool
      isReadOnly
      title={t('Snapshot')}
      text={t('Download a full backup. You can restore it with "rosterctl snapshot restore" or with etcd.')}
      work={work}
    >
      <div class="acts">
        <button type="button" class="btn" disabled={work.busy} onClick={download}>
          {t('Download')}
        </button>
        <CopyAs commands={() => formatCallCommands({ path: 'maintenance/snapshot', request: {} })} />
      </div>
    </Tool>
  );
}

const buildCompactionCall = (form: FormData): GatewayCall => ({
  path: 'kv/compaction',
  request: { revision: form.get('revision') },
});

function Compaction(): JSX.Element {
  const work = useTask();
  const [pendingForm, setPendingForm] = useState<FormData>();
  const submit = (event: Event) => {
    event.preventDefault();
    setPendingForm(new FormData(event.currentTarget as HTMLFormElement));
  };
  const compact = (form: FormData) =>
    work.run(async () => {
      const { path, request } = buildCompactionCall(form);
      await rpc(path, request);
      return t('Compacted the history before revision {n}.', { n: Number(form.get('revision')) });
    });
  return (
    <Tool
      title={t('Compaction')}
      text={t('Permanently discard the history before a revision. Current values are not affected.')}
      work={work}
    >
      <form class="acts" onSubmit={submit}>
        <input
          class="field"
          name="revision"
          inputMode="numeric"
          pattern="[1-9][0-9]*"
          required
          placeholder={t('Revision')}
          aria-label={t('Revision')}
        />
        <button type="submit" class="btn danger" disabled={work.busy}>
          {t('Compact…')}
        </button>
      </form>
      {pendingForm === undefined ? null : (
        <Confirm
          title={t('Compact the history before revision {n}?', { n: Number(pendingForm.get('revision')) })}
          button={t('Compact')}
          commands={() => formatCallCommands(buildCompactionCall(pendingForm))}
          onConfirm={() => compact(pendingForm)}
          onClose={() => setPendingForm(undefined)}
        >
          <p class="named">
            {t('Deleted keys and previous values from before this revision can no longer be restored.')}
          </p>
        </Confirm>
      )}
    </Tool>
  );
}
