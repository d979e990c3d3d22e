/** Compares a value with an earlier version and with the same key under another prefix. */
import type { ComponentChildren, JSX } from 'preact';
import { useEffect, useMemo, useState } from 'preact/hooks';
import { changeText, DiffView, useDifference } from '../../parts/diff-view.tsx';
import { fieldOf } from '../../parts/field-of.ts';
import { commonFormat, type Format, toEditor } from '../../parts/format.ts';
import { Menu } from '../../parts/menu.tsx';
import { address, go } from '../../routing/route.ts';
import { type Bytes, fromText, shown } from '../../store/bytes.ts';
import { setDraft } from '../../store/drafts.ts';
import { type Pair, readKey } from '../../store/keys.ts';
import { readAt } from '../../store/past.ts';
import { mayWriteKey } from '../../store/permissions.ts';
import { type Sibling, siblingsOf } from '../../store/siblings.ts';
import { t } from '../../text/text.ts';
import { when } from '../../text/when.ts';
import { type SettingTable, tableOf } from './compare-model.ts';
import type { OpenKey, Version } from './open-key.ts';
import { TimeField } from './time-field.tsx';

/** A value to compare against. */
interface Other {
  readonly title: string;
  readonly pair: Pair | undefined;
  readonly action: string;
  /** Undefined if the user lacks permission. */
  readonly act: (() => void) | undefined;
}

export interface CompareProps {
  readonly open: OpenKey;
  readonly pair: Pair;
  readonly format: Format;
}

export function Compare({ open, pair, format }: CompareProps): JSX.Element {
  const siblings = useSiblings(open.key);
  const [sibling, chooseSibling] = useState<Sibling>();
  const [past, choosePast] = useState<Past>();
  const there = sibling ?? siblings.find(({ exists }) => exists);
  const beside = usePair(there?.key);
  const earlier = open.versions.value.find((version, i) => i > 0 && version.pair !== undefined);
  const then = past ?? (earlier === undefined ? undefined : pastOf(earlier));
  const own = there?.own;
  const others: Other[] = [];
  if (then !== undefined) {
    const back = () => goBack(open, then, format);
    others.push({
      title: placed(own, then.title),
      pair: then.pair,
      action: t('Restore this version…'),
      act: mayWriteKey(open.key) ? back : undefined,
    });
  }
  if (there !== undefined && beside !== 'reading') {
    const action =
      own === undefined ? t('Copy to this key…') : t('Copy {from} to {to}…', { from: own, to: there.folder });
    const copy = () => copyTo(there, beside, pair, format);
    others.push({
      title: placed(there.folder, t('now')),
      pair: beside,
      action,
      act: mayWriteKey(there.key) ? copy : undefined,
    });
  }
  const pickers = [
    <PickTime key="time" open={open} title={others[0]?.title} onPick={choosePast} />,
    <PickKey
      key="key"
      own={open.key}
      siblings={siblings}
      title={there && placed(there.folder, t('now'))}
      onPick={chooseSibling}
    />,
  ];
  const heads = then === undefined ? pickers.slice(1) : pickers;
  const table = useMemo(
    () =>
      tableOf(
        pair.value,
        others.map((other) => other.pair?.value),
        format,
      ),
    [pair, then?.pair, beside, format],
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
        <Table table={table} own={placed(own, t('now'))} others={others} heads={heads} />
      ) : (
        <Lines own={pair} others={others} heads={heads} format={format} />
      )}
    </section>
  );
}

const placed = (folder: string | undefined, time: string) => (folder === undefined ? time : `${folder}, ${time}`);

interface Past {
  readonly title: string;
  readonly pair: Pair | undefined;
}

const pastOf = ({ change, pair }: Version): Past => ({
  title: change.time === undefined ? t('revision {n}', { n: change.revision }) : when(change.time),
  pair,
});

function useSiblings(key: Bytes): readonly Sibling[] {
  const [siblings, set] = useState<readonly Sibling[]>([]);
  useEffect(() => {
    let isCurrent = true;
    siblingsOf(key).then(
      (found) => isCurrent && set(found),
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
  const [found, set] = useState<{ readonly key: Bytes; readonly pair: Pair | undefined }>();
  useEffect(() => {
    if (key === undefined) return;
    let isCurrent = true;
    readKey(key).then(
      ({ pair }) => isCurrent && set({ key, pair }),
      () => {},
    );
    return () => {
      isCurrent = false;
    };
  }, [key]);
  return found === undefined || found.key !== key ? 'reading' : found.pair;
}

/** Loads the earlier value as a draft, so that the user can review the changes before saving. */
export function goBack(open: OpenKey, { title, pair }: Past, format: Format): void {
  const value = pair?.value ?? '';
  const common = commonFormat(format, value);
  open.setDraft({
    text: toEditor(value, common),
    format: common,
    base: open.pair.value,
    why: t('Restore the version from {time}', { time: title }),
  });
  go(address('keys', open.key));
}

function copyTo({ key, own }: Sibling, base: Pair | undefined, { value }: Pair, format: Format): void {
  const common = commonFormat(format, value, base?.value ?? '');
  setDraft(key, {
    text: toEditor(value, common),
    format: common,
    base,
    why: own === '' ? '' : t('Copied from {place}', { place: own }),
  });
  go(address('keys', key));
}

function PickTime(props: { open: OpenKey; title: string | undefined; onPick: (past: Past) => void }): JSX.Element {
  const { open, title, onPick } = props;
  const versions = open.versions.value.filter(({ pair }, i) => i > 0 && pair !== undefined);
  return (
    <Menu title={title ?? t('Select a version')} look="pick" kind="picker">
      {versions.map((version) => {
        const past = pastOf(version);
        return (
          <button key={version.change.revision} type="button" onClick={() => onPick(past)}>
            {past.title} <small>{version.change.reason}</small>
          </button>
        );
      })}
      <TimeField
        label={t('As of')}
        onTime={async (time) => onPick({ title: when(time.getTime()), pair: (await readAt(open.key, time)).pair })}
      />
    </Menu>
  );
}

interface PickKeyProps {
  readonly own: Bytes;
  readonly siblings: readonly Sibling[];
  readonly title: string | undefined;
  readonly onPick: (sibling: Sibling) => void;
}

function PickKey({ own, siblings, title, onPick }: PickKeyProps): JSX.Element {
  return (
    <Menu title={title ?? t('Select a key')} look="pick" kind="picker">
      {siblings.map((sibling) => (
        <button key={sibling.key} type="button" onClick={() => onPick(sibling)}>
          {sibling.folder} {sibling.exists ? null : <small>{t('key not found')}</small>}
        </button>
      ))}
      <form
        onSubmit={(event) => {
          event.preventDefault();
          const name = fieldOf(event.currentTarget, 'key');
          if (name === '' || fromText(name) === own) return;
          event.currentTarget.closest<HTMLElement>('[popover]')!.hidePopover();
          onPick({ key: fromText(name), folder: name, own: shown(own), exists: true });
        }}
      >
        <label>
          {t('Other key')}
          <input class="field mono" name="key" defaultValue={shown(own)} />
        </label>
        <button type="submit" class="btn">
          {t('Compare')}
        </button>
      </form>
    </Menu>
  );
}

interface OthersProps {
  readonly others: readonly Other[];
  readonly heads: readonly ComponentChildren[];
}

function Table({ table, own, others, heads }: OthersProps & { table: SettingTable; own: string }): JSX.Element {
  const isNamed = table.rows.some(({ name }) => name !== '');
  return (
    <table class="cmp">
      <thead>
        <tr>
          <th scope="col">{isNamed ? t('Setting') : <span class="vh">{t('Setting')}</span>}</th>
          <th scope="col">{own}</th>
          {heads.map((head, i) => (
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
      {others.some(({ act }) => act !== undefined) ? (
        <tfoot>
          <tr>
            <td colSpan={2} />
            {others.map((other) => (
              <td key={other.title}>
                <Act other={other} />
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

function Act({ other }: { other: Other }): JSX.Element | null {
  return other.act === undefined ? null : (
    <button type="button" class="link" onClick={other.act}>
      {other.action}
    </button>
  );
}

function Lines({ own, others, heads, format }: OthersProps & { own: Pair; format: Format }): JSX.Element {
  return (
    <>
      {heads.map((head, i) => (
        <div class="against" key={i}>
          {head}
          {others[i] === undefined ? null : <Against own={own} other={others[i]} format={format} />}
        </div>
      ))}
    </>
  );
}

function Against({ own, other, format }: { own: Pair; other: Other; format: Format }): JSX.Element {
  const value = other.pair?.value ?? '';
  const common = commonFormat(format, own.value, value);
  const change = useDifference(toEditor(value, common), toEditor(own.value, common));
  return (
    <>
      <span class="soft">{change === undefined ? '' : changeText(change)}</span>
      <Act other={other} />
      <DiffView change={change} label={other.title} />
    </>
  );
}
