/** Lists the nodes that run agents or renderers. Nodes with problems come first. */
import type { JSX } from 'preact';
import { useEffect, useMemo, useState } from 'preact/hooks';
import { findNodeProblems } from '../../../model/fleet/node-problems.ts';
import { NODES_PREFIX } from '../../../model/fleet/node-record.ts';
import type { NodeStatus } from '../../../model/fleet/node-status.ts';
import { ErrorMessage } from '../../components/error-message.tsx';
import { IncrementalList } from '../../components/incremental-list.tsx';
import { isLoading } from '../../fleet/coverage.ts';
import { quorum } from '../../fleet/members.ts';
import { watchFleet } from '../../fleet/problems.ts';
import { nodeRecords } from '../../fleet/records.ts';
import { nodes } from '../../fleet/services.ts';
import { buildHref, route } from '../../routing/route.ts';
import { toLossyText } from '../../store/bytes.ts';
import { isRoot } from '../../store/permissions.ts';
import { formatNumber, pluralize, t } from '../../text/text.ts';
import { FailedEnrollments, HostCredentials } from './enrollment.tsx';
import { mayDrainNodes, NodeDialog, type NodeRequest } from './node-dialog.tsx';
import { NodeState } from './node-state.tsx';
import './nodes.css';

/** Number of rows rendered per batch. */
const ROWS_PER_BATCH = 100;

const getSortRank = (node: NodeStatus): number =>
  node.state === 'unreachable' ? 0 : node.stale.length + node.holds.length + findNodeProblems(node).length > 0 ? 1 : 2;

export function Screen(): JSX.Element {
  useEffect(watchFleet, []);
  const chosen = toLossyText(route.value.selected ?? '');
  const [query, setQuery] = useState(chosen);
  useEffect(() => setQuery(chosen), [chosen]);
  const [request, setRequest] = useState<NodeRequest>();
  const onAsk = mayDrainNodes() ? setRequest : undefined;
  const all = isLoading.value ? undefined : nodes.value;
  const matches = useMemo(() => createMatcher(query), [query]);
  return (
    <main id="main" class="pad" aria-busy={all === undefined}>
      <div class="top">
        <h1 class="title">{t('Nodes')}</h1>
        <input
          class="field"
          type="search"
          value={query}
          placeholder={t('Name or version')}
          aria-label={t('Search nodes')}
          onInput={(event) => setQuery(event.currentTarget.value)}
        />
      </div>
      <ReadError />
      {isRoot() ? <FailedEnrollments matches={matches} /> : null}
      {all === undefined ? <p class="part soft">{t('Loading…')}</p> : <NodeTable {...{ all, matches, onAsk }} />}
      {request === undefined ? null : <NodeDialog {...request} onClose={() => setRequest(undefined)} />}
      {isRoot() ? (
        <HostCredentials matches={matches} />
      ) : (
        <p class="part soft">
          {t('You need the root role to view enrolled hosts, revoked nodes and failed enrollments.')}
        </p>
      )}
    </main>
  );
}

function createMatcher(query: string): (text: string) => boolean {
  const words = query.toLowerCase().split(/\s+/);
  return (text) => words.every((word) => text.toLowerCase().includes(word));
}

function ReadError(): JSX.Element | null {
  if (nodeRecords.state.value !== 'failed') return null;
  if (!nodeRecords.isDenied) return <ErrorMessage what={t('Failed to load nodes.')} error={nodeRecords.error.value} />;
  return (
    <p class="part warn" role="alert">
      {t('You do not have permission to read {prefix}, so unreachable nodes are not shown.', { prefix: NODES_PREFIX })}
    </p>
  );
}

interface NodeTableProps {
  readonly all: readonly NodeStatus[];
  readonly matches: (text: string) => boolean;
  readonly onAsk: ((request: NodeRequest) => void) | undefined;
}

function NodeTable({ all: nodes, matches, onAsk }: NodeTableProps): JSX.Element | null {
  const found = useMemo(
    () =>
      nodes
        .filter(({ name, versions }) => matches(`${name} ${versions.join(' ')}`))
        .sort((a, b) => getSortRank(a) - getSortRank(b)),
    [nodes, matches],
  );
  if (nodes.length === 0) {
    if (nodeRecords.state.value === 'failed') return null;
    return <p class="part soft">{t('No nodes yet. Agents and renderers appear here.')}</p>;
  }
  return (
    <>
      <p class="summary soft">{summarize(nodes)}</p>
      {found.length === 0 ? (
        <p class="soft">{t('No matching nodes.')}</p>
      ) : (
        <table class="nodes">
          <thead>
            <tr>
              <th>{t('Node')}</th>
              <th>{t('Runs')}</th>
              <th>{t('Version')}</th>
              <th class="n">{t('Instances')}</th>
              <th>{t('Status')}</th>
              {onAsk === undefined ? null : (
                <th>
                  <span class="vh">{t('Actions')}</span>
                </th>
              )}
            </tr>
          </thead>
          <IncrementalList
            all={found}
            size={ROWS_PER_BATCH}
            end="tbody"
            renderChunk={(piece, start) => (
              <tbody key={start}>
                {piece.map((node) => (
                  <Row key={node.name} node={node} onAsk={onAsk} />
                ))}
              </tbody>
            )}
          />
        </table>
      )}
    </>
  );
}

function summarize(all: readonly NodeStatus[]): string {
  const [unreachable, unknown] = ['unreachable', 'unknown'].map(
    (wanted) => all.filter(({ state }) => state === wanted).length,
  );
  return [
    pluralize(all.length, '{n} node', '{n} nodes'),
    ...(unreachable === 0 ? [] : [t('{n} unreachable', { n: unreachable! })]),
    ...(unknown === 0 ? [] : [t('{n} with unknown status', { n: unknown! })]),
  ].join(t(', '));
}

function Row({ node, onAsk }: { node: NodeStatus } & Pick<NodeTableProps, 'onAsk'>): JSX.Element {
  const { name, runs, versions, instances, isDrained } = node;
  const label = pluralize(instances, '{n} instance', '{n} instances');
  return (
    <tr>
      <td class="name">
        <b>{name}</b>
      </td>
      <td class="runs">{runs.map((role) => (role === 'agent' ? t('Agent') : t('Renderer'))).join(t(', '))}</td>
      <td class="version">{versions.join(t(', '))}</td>
      <td class="n count">
        {instances > 0 ? (
          <a href={buildHref('services', undefined, { node: name })} aria-label={label} data-label={label}>
            <span>{formatNumber(instances)}</span>
          </a>
        ) : runs.includes('agent') ? (
          <span>0</span>
        ) : null}
      </td>
      <td class="status">
        <NodeState node={node} />
      </td>
      {onAsk === undefined ? null : (
        <td class="n">
          {isDrained || instances > 0 || runs.includes('agent') ? (
            <button
              type="button"
              class="btn small"
              disabled={quorum.value?.accepts === false}
              onClick={() => onAsk({ name, action: isDrained ? 'resume' : 'drain' })}
            >
              {isDrained ? t('Resume…') : t('Drain…')}
            </button>
          ) : null}
        </td>
      )}
    </tr>
  );
}
