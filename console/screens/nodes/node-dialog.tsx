/** Drains or resumes a node, with the checks of `rosterctl node drain` and `rosterctl node resume`. */
import type { JSX } from 'preact';
import { shell } from '../../../core/util/shell-words.ts';
import { findUnlistedServices, selectNodeInstances, selectNodeResume } from '../../../model/fleet/node-targets.ts';
import { DRAINS_PREFIX } from '../../../model/services/drain-record.ts';
import type { InstanceName } from '../../../model/services/instance.ts';
import { createNodeDrainEdit, createNodeResumeEdit, staysOutOfService } from '../../../model/services/override-plan.ts';
import { OVERRIDES_PREFIX } from '../../../model/services/override.ts';
import { DrainDialog, type DrainReview } from '../../fleet/drain-dialog.tsx';
import { type DrainSnapshot, listRecords, planDrain } from '../../fleet/drain-review.ts';
import { roots } from '../../fleet/services.ts';
import { mayRead, mayWrite } from '../../store/permissions.ts';
import { formatList, pluralize, t } from '../../text/text.ts';

export interface NodeRequest {
  readonly name: string;
  readonly action: 'drain' | 'resume';
}

/** Limit on the services that one sentence names. */
const NAMES_MAX = 30;

/** The user must see every service, because any of them could lose its last instance. */
export const mayDrainNodes = (): boolean =>
  roots.value.some(mayRead) && [OVERRIDES_PREFIX, DRAINS_PREFIX].every((prefix) => mayRead(prefix) && mayWrite(prefix));

export function NodeDialog({ name, action, onClose }: NodeRequest & { readonly onClose: () => void }): JSX.Element {
  const isDrain = action === 'drain';
  return (
    <DrainDialog
      title={isDrain ? t('Drain node {name}?', { name }) : t('Resume node {name}?', { name })}
      button={isDrain ? t('Drain') : t('Resume')}
      isDestructive={isDrain}
      review={(snapshot) => reviewNode(snapshot, name, isDrain)}
      languages={['rosterctl']}
      commands={(_, reason) => ({
        rosterctl: shell`rosterctl node ${[action]} ${[name]}` + (reason === '' ? '' : shell` -m ${[reason]}`),
        curl: '',
        TypeScript: '',
      })}
      onClose={onClose}
    />
  );
}

function describeInstances(instances: readonly InstanceName[]): Record<string, string> {
  const names = [...new Set(instances.map(({ name }) => name))];
  const shown = names.length > NAMES_MAX ? [...names.slice(0, NAMES_MAX), '…'] : names;
  return { instances: pluralize(instances.length, '{n} instance', '{n} instances'), services: shown.join(t(', ')) };
}

function reviewNode(snapshot: DrainSnapshot, name: string, isDrain: boolean): DrainReview {
  const { instances, alternatives } = selectNodeInstances(
    snapshot.services.flatMap((service) => service.instances),
    name,
  );
  const ambiguity =
    alternatives.length === 0
      ? undefined
      : t('Several clusters have a node with this name. Use rosterctl with one of these names: {names}.', {
          names: formatList(alternatives),
        });
  if (isDrain) {
    const plan = planDrain(snapshot, instances, createNodeDrainEdit(name), true);
    const unlisted = findUnlistedServices(snapshot, name);
    const notes = [
      instances.length > 0 && t('This stops new traffic to {instances}: {services}.', describeInstances(instances)),
      t('Instances that start on the node are drained too, until you resume it.'),
      unlisted.length > 0 &&
        t('The node also runs instances that are not listed here, and may be the last of their services: {services}.', {
          services: formatList(unlisted),
        }),
    ].filter((note) => note !== false);
    return {
      ...plan,
      notes,
      rejection: ambiguity,
      typed: plan.outages.length + unlisted.length > 0 ? name : undefined,
    };
  }
  const { targets, otherDrain } = selectNodeResume(name, instances, listRecords(snapshot, DRAINS_PREFIX));
  const plan = planDrain(snapshot, targets, createNodeResumeEdit(name), false);
  const kept = plan.results.filter(staysOutOfService);
  const other = otherDrain && t('The instances on {name} stay drained until you resume it.', { name: otherDrain });
  const isDrained = snapshot.nodes.some((node) => node.name === name && node.isDrained);
  const notes = [
    t('A resumed instance receives traffic as soon as it is healthy.'),
    ...(kept.length > 0
      ? [t('A separate drain or maintenance still covers {instances}: {services}.', describeInstances(kept))]
      : []),
    ...(other ? [other] : []),
  ];
  const isIdle = !isDrained && targets.length === 0;
  return { ...plan, notes, rejection: ambiguity ?? (isIdle ? (other ?? t('The node is not drained.')) : undefined) };
}
