/** Compares a value with an earlier version and with the same key under another prefix. */
import type { ComponentChildren, JSX } from 'preact';
import { useEffect, useMemo, useState } from 'preact/hooks';
import { DiffView, formatDiffStats, useDiff } from '../../components/diff-view.tsx';
import { readField } from '../../components/form-fields.ts';
import { findCommonFormat, toEditorText, type ValueFormat } from '../../components/format.ts';
import { Menu } from '../../components/menu.tsx';
import { type Bytes, fromText, toDisplayText } from '../../store/bytes.ts';
import { type Pair, readKey } from '../../store/keys.ts';
import { mayWriteKey } from '../../store/permissions.ts';
import { readKeyAtTime } from '../../store/point-in-time.ts';
import { findSiblings, type Sibling } from '../../store/siblings.ts';
import { formatDayAndTime } from '../../text/relative-time.ts';
import { t } from '../../text/text.ts';
import type { KeyVersion, OpenKey } from './open-key.ts';
import { openDraft } from './replace-draft.tsx';
import { buildSettingTable, type SettingTable } from './setting-table.ts';
import { TimeField } from './time-field.tsx';

/** A value to compare against. */
interface ComparisonTarget {
  readonly title: string;
  readonly pair: Pair | undefined;
  readonly action: string;
  /** Undefined if the user lacks permission. */
  readonly onAction: (() => void) | undefined;
}

export interface CompareProps {
  readonly open: OpenKey;
  readonly pair: Pair;
  readonly format: ValueFormat;
}

export function Compare({ open, pair, format }: CompareProps): JSX.Element {
  const siblings = useSiblings(open.key);
  const [sibling, setSibling] = useState<Sibling>();
  const [past, setPast] = useState<PastValue>();
  // Until the user picks, compare with the first sibling that exists and the latest earlier version that has a value.
  const activeSibling = sibling ?? siblings.find(({ exists }) => exists);
  const siblingPair = usePair(activeSibling?.key);
  const earlier = open.versions.value.find((version, i) => i > 0 && version.pair !== undefined);
  const activePast = past ?? (earlier === undefined ? undefined : toPastValue(earlier));
  const own = activeSibling?.own;
  const others: ComparisonTarget[] = [];
  if (activePast !== undefined) {
    const restore = () => restoreVersion(open, activePast, format);
    others.push({
      title: formatColumnTitle(own, activePast.title),
      pair: activePast.pair,
      action: t('Restore this version…'),
      onAction: mayWriteKey(open.key) ? restore : undefined,
    });
  }
  if (activeSibling !== undefined && siblingPair !== 'reading') {
    const action =
      own === undefined ? t('Copy to this key…') : t('Copy {from} to {to}…', { from: own, to: activeSibling.folder });
    const copy = () => copyTo(activeSibling, siblingPair, pair, format);
    others.push({
      title: formatColumnTitle(activeSibling.folder, t('now')),
      pair: siblingPair,
      action,
      onAction: mayWriteKey(activeSibling.key) ? copy : undefined,
    });
  }
  const pickers = [
    <VersionPicker key="time" open={open} title={others[0]?.title} onPick={setPast} />,
    <KeyPicker
      key="key"
      currentKey={open.key}
      siblings={siblings}
      title={activeSibling && formatColumnTitle(activeSibling.folder, t('now'))}
      onPick={setSibling}
    />,
  ];
  const heads = activePast === undefined ? pickers.slice(1) : pickers;
  const table = useMemo(
    () =>
      buildSettingTable(
        pair.value,
        others.map((other) => other.pair?.value),
        format,
      ),
    [pair, activePast?.pair, siblingPair, format],
  );
  return (
    <section class="part compare" aria-label={t('Compare')}>
      <h2>
        {t('Compare')}{' '}
        {table === undefined || others.length === 0 ? null : (
          <small>{t('Differences in {n} of {all} settings', { n: table.rows.length, all: table.count })}</small>
        )}
      </h2>
      {table !== undefined ? (
        <Table table={table} own={formatColumnTitle(own, t('now'))} others={others} headers={heads} />
      ) : (
        <LineComparison own={pair} others={others} headers={heads} format={format} />
      )}
    </section>
  );
}

const formatColumnTitle = (directory: string | undefined, time: string) =>
  directory === undefined ? time : `${directory}, ${time}`;

interface PastValue {
  readonly title: string;
  readonly pair: Pair | undefined;
}

const toPastValue = ({ change, pair }: KeyVersion): PastValue => ({
  title: change.time === undefined ? t('revision {n}', { n: change.revision }) : formatDayAndTime(change.time),
  pair,
});

function useSiblings(key: Bytes): readonly Sibling[] {
  const [siblings, setSiblings] = useState<readonly Sibling[]>([]);
  useEffect(() => {
    let isCurrent = true;
    findSiblings(key).then(
      (found) => isCurrent && setSiblings(found),
      // Without permission, there is nothing to compare with.
      () => {},
    );
    return () => {
      isCurrent = false;
    };
  }, [key]);
  return siblings;
}

function usePair(key: Bytes | undefined): Pair | undefined | 'reading' {
  const [found, setFound] = useState<{ readonly key: Bytes; readonly pair: Pair | undefined }>();
  useEffect(() => {
    if (key === undefined) return;
    let isCurrent = true;
    readKey(key).then(
      ({ pair }) => isCurrent && setFound({ key, pair }),
      () => {},
    );
    return () => {
      isCurrent = false;
    };
  }, [key]);
  return found === undefined || found.key !== key ? 'reading' : found.pair;
}

/** Loads the earlier value as a draft, so that the user can review the changes before saving. */
export function restoreVersion(open: OpenKey, { title, pair }: PastValue, format: ValueFormat): void {
  const value = pair?.value ?? '';
  const common = findCommonFormat(format, value);
  openDraft(open.key, {
    text: toEditorText(value, common),
    format: common,
    base: open.pair.value,
    why: t('Restore the version from {time}', { time: title }),
    lease: pair?.lease,
  });
}

function copyTo({ key, own }: Sibling, base: Pair | undefined, { value }: Pair, format: ValueFormat): void {
  const common = findCommonFormat(format, value, base?.value ?? '');
  openDraft(key, {
    text: toEditorText(value, common),
    format: common,
    base,
    why: own === '' ? '' : t('Copied from {place}', { place: own }),
  });
}

function VersionPicker(props: {
  open: OpenKey;
  title: string | undefined;
  onPick: (past: PastValue) => void;
}): JSX.Element {
  const { open, title, onPick } = props;
  const versions = open.versions.value.filter(({ pair }, i) => i > 0 && pair !== undefined);
  return (
    <Menu title={title ?? t('Select a version')} buttonClass="pick" kind="picker">
      {versions.map((version) => {
        const past = toPastValue(version);
        return (
          <button key={version.change.revision} type="button" onClick={() => onPick(past)}>
            {past.title} <small>{version.change.reason}</small>
          </button>
        );
      })}
      <TimeField
        label={t('As of')}
        onSelect={async (time) =>
          onPick({ title: formatDayAndTime(time.getTime()), pair: (await readKeyAtTime(open.key, time)).pair })
        }
      />
    </Menu>
  );
}

interface KeyPickerProps {
  readonly currentKey: Bytes;
  readonly siblings: readonly Sibling[];
  readonly title: string | undefined;
  readonly onPick: (sibling: Sibling) => void;
}

function KeyPicker({ currentKey, siblings, title, onPick }: KeyPickerProps): JSX.Element {
  return (
    <Menu title={title ?? t('Select a key')} buttonClass="pick" kind="picker">
      {siblings.map((sibling) => (
        <button key={sibling.key} type="button" onClick={() => onPick(sibling)}>
          {sibling.folder} {sibling.exists ? null : <small>{t('key not found')}</small>}
        </button>
      ))}
      <form
        onSubmit={(event) => {
          event.preventDefault();
          const name = readField(event.currentTarget, 'key');
          if (name === '' || fromText(name) === currentKey) return;
          event.currentTarget.closest<HTMLElement>('[popover]')!.hidePopover();
          onPick({ key: fromText(name), folder: name, own: toDisplayText(currentKey), exists: true });
        }}
      >
        <label>
          {t('Other key')}
          <input class="field mono" name="key" defaultValue={toDisplayText(currentKey)} />
        </label>
        <button type="submit" class="btn">
          {t('Compare')}
        </button>
      </form>
    </Menu>
  );
}

interface ComparisonProps {
  readonly others: readonly ComparisonTarget[];
  readonly headers: readonly ComponentChildren[];
}

function Table({ table, own, others, headers }: ComparisonProps & { table: SettingTable; own: string }): JSX.Element {
  const isNamed = table.rows.some(({ name }) => name !== '');
  return (
    <table class="cmp">
      <thead>
        <tr>
          <th scope="col">{isNamed ? t('Setting') : <span class="vh">{t('Setting')}</span>}</th>
          <th scope="col">{own}</th>
          {headers.map((head, i) => (
            <th scope="col" key={i}>
              {head}
            </th>
          ))}
        </tr>
      </thead>
      <tbody>
        {table.rows.map(({ name, own: text, others: texts }) => (
          <tr key={name}>
            <th scope="row" class="mono">
              {name === '' ? t('Value') : name}
            </th>
            <Cell text={text} />
            {texts.map((other, i) => (
              <Cell key={i} text={other} own={{ text }} />
            ))}
          </tr>
        ))}
      </tbody>
      {others.some(({ onAction }) => onAction !== undefined) ? (
        <tfoot>
          <tr>
            <td colSpan={2} />
            {others.map((other) => (
              <td key={other.title}>
                <ActionButton other={other} />
              </td>
            ))}
          </tr>
        </tfoot>
      ) : null}
    </table>
  );
}

function Cell({ text, own }: { text: string | undefined; own?: { text: string | undefined } }): JSX.Element {
  if (own !== undefined && own.text === text) return <td class="soft">{t('same')}</td>;
  const kind = own === undefined ? 'mono' : 'mono dif';
  return text === undefined ? <td class={`${kind} soft`}>{t('not set')}</td> : <td class={kind}>{text}</td>;
}

function ActionButton({ other }: { other: ComparisonTarget }): JSX.Element | null {
  return other.onAction === undefined ? null : (
    <button type="button" class="link" onClick={other.onAction}>
      {other.action}
    </button>
  );
}

function LineComparison({
  own,
  others,
  headers,
  format,
}: ComparisonProps & { own: Pair; format: ValueFormat }): JSX.Element {
  return (
    <>
      {headers.map((head, i) => (
        <div class="against" key={i}>
          {head}
          {others[i] === undefined ? null : <TargetDiff own={own} other={others[i]} format={format} />}
        </div>
      ))}
    </>
  );
}

function TargetDiff({ own, other, format }: { own: Pair; other: ComparisonTarget; format: ValueFormat }): JSX.Element {
  const value = other.pair?.value ?? '';
  const common = findCommonFormat(format, own.value, value);
  const change = useDiff(toEditorText(value, common), toEditorText(own.value, common));
  return (
    <>
      <span class="soft">{change === undefined ? '' : formatDiffStats(change)}</span>
      <ActionButton other={other} />
      <DiffView change={change} label={other.title} />
    </>
  );
}
