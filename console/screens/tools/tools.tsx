/** Store-wide tools: export, import, prefix deletion, transactions, snapshots, and compaction. */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { Confirm } from '../../components/confirm.tsx';
import { CopyAs } from '../../components/copy-as.tsx';
import { fromText, toDisplayText } from '../../store/bytes.ts';
import { formatCallCommands, type GatewayCall, joinCallCommands } from '../../store/call-commands.ts';
import { formatExportCommands } from '../../store/commands.ts';
import { revision } from '../../store/live.ts';
import { isRoot, readableRanges, writableRanges } from '../../store/permissions.ts';
import { rpc } from '../../store/session.ts';
import {
  buildImportCalls,
  exportPrefix,
  type ImportPlan,
  planImport,
  readSnapshot,
  runImport,
} from '../../store/transfer.ts';
import { formatSize } from '../../text/quantities.ts';
import { pluralize, t } from '../../text/text.ts';
import { DeletePrefix } from './delete-prefix.tsx';
import { ReasonInput, Tool, useTask } from './tool.tsx';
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
      const { text, leased } = await exportPrefix(fromText(prefix), (n) =>
        report(pluralize(n, '{n} key read', '{n} keys read')),
      );
      const file = new Blob([text], { type: 'application/json' });
      downloadFile(file, `keys${prefix.replace(/[^\w.-]+/g, '-').replace(/-$/, '')}.json`);
      const size = formatSize(file.size);
      return leased === 0
        ? t('Downloaded {size}', { size })
        : t('Downloaded {size}, without leases. If imported, keys that had a lease never expire.', { size });
    });
  };
  return (
    <Tool
      isReadOnly
      title={t('Export')}
      text={t('Download all keys under a prefix at a single revision, in the rosterctl export format.')}
      work={work}
    >
      <form class="acts" onSubmit={submit}>
        <input class="field mono" name="prefix" placeholder={t('all keys')} aria-label={t('Prefix')} />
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

function Import(): JSX.Element {
  const work = useTask();
  const [plan, setPlan] = useState<ImportPlan>();
  const [reason, setReason] = useState('');
  const choose = (event: Event) => {
    const [file] = (event.currentTarget as HTMLInputElement).files ?? [];
    setPlan(undefined);
    if (file === undefined) return;
    work.run(async () => {
      setPlan(await planImport(await file.arrayBuffer()));
      return '';
    });
  };
  const changes = plan === undefined ? 0 : plan.create.length + plan.replace.length;
  const start = () =>
    work.run(async (report) => {
      await runImport(plan!, reason, (n) => report(pluralize(n, '{n} key written', '{n} keys written')));
      setPlan(undefined);
      return pluralize(changes, '{n} key written', '{n} keys written');
    });
  return (
    <Tool
      title={t('Import')}
      text={t('Import keys from a JSON file. You can review the changes before they are applied.')}
      work={work}
    >
      <input type="file" accept="application/json,.json" aria-label={t('File to import')} onChange={choose} />
      {plan === undefined ? null : (
        <>
          <p>
            {t('{created} to create, {replaced} to overwrite, {same} unchanged.', {
              created: plan.create.length,
              replaced: plan.replace.length,
              same: plan.same,
            })}
          </p>
          <ul class="mono">
            {[
              ...plan.create.map(({ key }) => `+ ${toDisplayText(key)}`),
              ...plan.replace.map(({ key }) => `~ ${toDisplayText(key)}`),
            ]
              .slice(0, LISTED_KEYS_MAX)
              .map((line) => (
                <li key={line} class="clip">
                  {line}
                </li>
              ))}
            {changes > LISTED_KEYS_MAX ? (
              <li class="soft">{t('and {n} more', { n: changes - LISTED_KEYS_MAX })}</li>
            ) : null}
          </ul>
          <div class="acts">
            <ReasonInput onChange={setReason} />
            <button type="button" class="btn main" disabled={work.busy || changes === 0} onClick={start}>
              {pluralize(changes, 'Import {n} key', 'Import {n} keys')}
            </button>
            <CopyAs commands={() => joinCallCommands(buildImportCalls(plan))} />
          </div>
        </>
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
