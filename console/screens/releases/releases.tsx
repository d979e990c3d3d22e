/** The releases screen for a configuration: which instances run each release, diffs, and release actions. */
import type { ComponentChildren, JSX } from 'preact';
import { useEffect, useMemo, useRef, useState } from 'preact/hooks';
import { isRollbackTarget } from '../../../model/releases/failed-values.ts';
import { findDrift } from '../../../model/releases/plan.ts';
import { CONFIGURATIONS_PREFIX } from '../../../model/releases/prefixes.ts';
import { getCanaryRelease, type ReleasedState } from '../../../model/releases/state.ts';
import { judgeStableRelease } from '../../../model/rollout-status/failed-release.ts';
import { ErrorMessage } from '../../components/error-message.tsx';
import { Menu } from '../../components/menu.tsx';
import { PhraseText } from '../../fleet/problem-banner.tsx';
import { areRolloutsKnown } from '../../fleet/rollouts.ts';
import {
  configurations,
  configurationsMirror,
  listStops,
  resolveState,
  watchConfigurations,
  watchReports,
} from '../../releases/configurations.ts';
import { formatKeys } from '../../releases/format.ts';
import { buildHref, route } from '../../routing/route.ts';
import { type Bytes, toDisplayText } from '../../store/bytes.ts';
import { listReadablePrefixes, mayWrite, writableRanges } from '../../store/permissions.ts';
import { t } from '../../text/text.ts';
import { ActionDialog, type ReleaseActionRequest } from './action-dialog.tsx';
import { FirstRelease } from './first-release.tsx';
import { InstanceRows } from './instance-rows.tsx';
import { InstancesByRelease } from './instances-by-release.tsx';
import { ReaderProblems } from './reader-problems.tsx';
import { ReleaseList } from './release-list.tsx';
import { ReleasePane } from './release-pane.tsx';
import { Rollouts } from './rollouts.tsx';
import { groupRows, isCanaryRejected, summarize } from './summary.ts';
import { UnreachableInstances } from './unreachable-instances.tsx';
import { type LoadedReleases, useEntries, useOrphanedPrefixes, useReleases } from './use-releases.ts';
import { useRows } from './use-rows.ts';
import './releases.css';

export function Screen(): JSX.Element {
  useEffect(watchConfigurations, []);
  useEffect(watchReports, []);
  const isListed = useOrphanedPrefixes() && configurationsMirror.state.value !== 'reading';
  const all = configurations.value;
  // The default is chosen once, so that the screen does not move to another configuration under an open dialog.
  const initial = useRef<Bytes>(undefined);
  const { selected } = route.value;
  if (selected !== undefined || !all.some((state) => state.prefix === initial.current)) initial.current = undefined;
  if (selected === undefined && areRolloutsKnown.value && configurationsMirror.state.value !== 'reading') {
    initial.current ??= (
      all.find(({ prefix }) => listStops(prefix).length > 0) ??
      all.find(({ kind }) => kind === 'canary') ??
      all[0]
    )?.prefix;
  }
  const prefix = selected ?? initial.current;
  if (prefix !== undefined) return <PrefixReleases key={prefix} prefix={prefix} />;
  return (
    <Frame>
      {isListed && all.length === 0 ? <EmptyState /> : null}
      <UnreleasedRollouts prefix="" />
    </Frame>
  );
}

function Frame({ children }: { children: ComponentChildren }): JSX.Element {
  return (
    <main id="main" class="releases-screen">
      {children}
    </main>
  );
}

function PrefixReleases({ prefix }: { prefix: Bytes }): JSX.Element {
  const loaded = useReleases(prefix);
  const { status, error } = loaded;
  const state = resolveState(prefix, status);
  if (state.kind !== 'unreleased') return <Configuration state={state} loaded={loaded} />;
  // Only the status distinguishes a prefix without releases from one with damaged records.
  if (error !== undefined)
    return (
      <Frame>
        <ErrorMessage what={t('Failed to load releases.')} error={error} />
      </Frame>
    );
  const isKnown = status?.kind === 'unreleased' || configurationsMirror.state.value === 'failed';
  return (
    <Frame>
      {isKnown ? <EmptyState /> : null}
      <UnreleasedRollouts prefix={prefix} />
    </Frame>
  );
}

/** A prefix can have a rollout without having any releases. '' shows the rollouts of all prefixes. */
function UnreleasedRollouts({ prefix }: { prefix: Bytes }): JSX.Element {
  const state = { kind: 'unreleased', prefix } as const;
  const reports = useRows(state, true);
  return (
    <>
      <Rollouts state={state} reports={reports} />
      <InstanceRows rows={reports.rows} />
      {prefix === '' ? null : <UnreachableInstances prefix={prefix} reports={reports} />}
    </>
  );
}

/** Empty state: there are no releases at all, or none for the prefix in the URL. */
function EmptyState(): JSX.Element {
  const [isDialogOpen, setDialogOpen] = useState(false);
  const { selected } = route.value;
  const { state, error } = configurationsMirror;
  if (state.value === 'failed') return <ErrorMessage what={t('Failed to load releases.')} error={error.value} />;
  if (listReadablePrefixes(CONFIGURATIONS_PREFIX).length === 0) {
    return (
      <section class="lede">
        <p>{t('You do not have permission to read {prefixes}.', { prefixes: CONFIGURATIONS_PREFIX })}</p>
      </section>
    );
  }
  return (
    <section class="lede">
      {configurations.value.length === 0 ? null : (
        <PrefixMenu name={t('Configurations')} onNew={() => setDialogOpen(true)} />
      )}
      <h1>
        {selected === undefined
          ? t('No releases yet')
          : t('{prefix} has no releases', { prefix: toDisplayText(selected) })}
      </h1>
      <p>
        {t(
          'A release is a numbered version of all keys under a prefix, with an author, time and reason. You can test a release as a canary and roll back to an earlier one.',
        )}
      </p>
      {writableRanges.value.length === 0 ? null : (
        <div class="acts">
          <button type="button" class="btn main" onClick={() => setDialogOpen(true)}>
            {t('Publish first release…')}
          </button>
        </div>
      )}
      {isDialogOpen ? <FirstRelease onClose={() => setDialogOpen(false)} /> : null}
    </section>
  );
}

function PrefixMenu({ name, onNew }: { name: string; onNew: () => void }): JSX.Element {
  return (
    <Menu title={name} buttonClass="pick mono" kind="prefixes">
      {configurations.value.map(({ prefix }) => (
        <a key={prefix} class="mono" href={buildHref('releases', prefix)} aria-current={toDisplayText(prefix) === name}>
          {toDisplayText(prefix)}
          {listStops(prefix).length === 0 ? null : <small class="bad"> {t('Needs attention')}</small>}
        </a>
      ))}
      {writableRanges.value.length === 0 ? null : (
        <button type="button" onClick={onNew}>
          {t('New configuration…')}
        </button>
      )}
    </Menu>
  );
}

function Configuration({
  state,
  loaded: { status, releases, isLoaded, outcomes, error },
}: {
  state: ReleasedState;
  loaded: LoadedReleases;
}): JSX.Element {
  const { prefix, record } = state;
  const [request, setRequest] = useState<ReleaseActionRequest>();
  const [isNew, setNew] = useState(false);
  const canary = getCanaryRelease(state);
  const findRelease = (release: number | undefined) => releases.find(({ number }) => number === release);
  const stable = findRelease(record.release)?.record;
  const entries = useEntries(prefix);
  const drift = useMemo(() => (entries === undefined ? [] : findDrift({ prefix, stable, entries })), [stable, entries]);
  const reports = useRows(state, drift.length > 0, entries);
  const { subscribers, groups, rows } = reports;
  const hasFailed =
    status && entries && judgeStableRelease({ ...status, ...state, stable, entries }, groups) === 'failed';
  const targets = releases
    .filter((each) => isRollbackTarget(prefix, each, record.release, releases, outcomes))
    .map(({ number }) => number);
  const isDamaged = status?.isDamaged === true;
  const chosen = Number(route.value.query.get('release') ?? canary ?? record.release);
  return (
    <Frame>
      <section class="lede" aria-label={t('Status')}>
        <PrefixMenu name={toDisplayText(prefix)} onNew={() => setNew(true)} />
        <h1>
          <PhraseText phrase={summarize(state, rows, findRelease(canary)?.time)} />
        </h1>
        <ReaderProblems subscribers={subscribers} groups={groups} />
        {isDamaged ? (
          <p>
            <span class="bad">
              {canary === undefined
                ? t(
                    'The release records are damaged, so this page may be inaccurate. Publish a new release to repair them.',
                  )
                : t(
                    'The release records are damaged, so this page may be inaccurate. Abort the canary before repairing them.',
                  )}
            </span>
          </p>
        ) : null}
        {drift.length === 0 ? null : (
          <p>
            {t('Drift detected in {keys}. The current values differ from the stable release.', {
              keys: formatKeys(drift, prefix),
            })}
          </p>
        )}
        <Actions
          state={state}
          isRejected={isCanaryRejected(state, subscribers)}
          isDrifted={drift.length > 0}
          isDamaged={isDamaged}
          ask={setRequest}
        />
        {error === undefined ? null : <ErrorMessage what={t('Failed to load releases.')} error={error} />}
      </section>
      <Rollouts
        state={state}
        reports={reports}
        rollback={releases.length === 0 ? undefined : { targets, ask: setRequest }}
      />
      <UnreachableInstances prefix={prefix} reports={reports} />
      <InstancesByRelease groups={groupRows(state, rows)} all={rows.length} />
      <InstanceRows rows={rows} />
      <div class="two rel">
        <section class="pad" aria-label={t('Releases')}>
          <ReleaseList
            state={state}
            releases={releases}
            outcomes={hasFailed ? new Map([...outcomes, [record.release, 'failed']]) : outcomes}
            rows={rows}
            selected={chosen}
            ask={setRequest}
          />
        </section>
        <ReleasePane
          state={state}
          isLoaded={isLoaded}
          entries={entries}
          releases={releases}
          rows={rows}
          selected={chosen}
        />
      </div>
      {request === undefined ? null : (
        <ActionDialog prefix={prefix} request={request} onClose={() => setRequest(undefined)} />
      )}
      {isNew ? <FirstRelease onClose={() => setNew(false)} /> : null}
    </Frame>
  );
}

interface ActionsProps {
  readonly state: ReleasedState;
  readonly isRejected: boolean;
  readonly isDrifted: boolean;
  readonly isDamaged: boolean;
  readonly ask: (question: ReleaseActionRequest) => void;
}

function Actions({ state, isRejected, isDrifted, isDamaged, ask }: ActionsProps): JSX.Element | null {
  const stable = state.record.release;
  const actions: [label: string, question: ReleaseActionRequest][] = [];
  if (state.kind === 'canary') {
    const { release } = state.canary;
    actions.push([t('Promote…'), { kind: 'promote', release }], [t('Abort canary…'), { kind: 'abort', release }]);
    if (isRejected || isDamaged) actions.reverse();
  } else {
    if (isDrifted || isDamaged) actions.push([t('Publish current values…'), { kind: 'record' }]);
    if (isDrifted) actions.push([t('Roll back to release {n}…', { n: stable }), { kind: 'rollback', release: stable }]);
  }
  if (actions.length === 0 || !mayWrite(state.prefix)) return null;
  return (
    <div class="acts">
      {actions.map(([label, question], i) => (
        <button key={question.kind} type="button" class={i === 0 ? 'btn main' : 'btn'} onClick={() => ask(question)}>
          {label}
        </button>
      ))}
      {state.kind === 'canary' ? (
        <span class="soft">{t('The other instances stay on release {n}.', { n: stable })}</span>
      ) : null}
    </div>
  );
}
