/** Dialog for draining, resuming, or reweighting instances. Prompts for a reason, which is recorded in the history. */
import type { InstanceStatus } from '../../../model/fleet/instance-status.ts';
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { DRAINS_PREFIX } from '../../../model/services/drain-record.ts';
import {
  CONTAINER_DRAIN_EDIT,
  DRAIN_EDIT,
  type Edit,
  MAINTENANCE_EDIT,
  RESUME_EDIT,
} from '../../../model/services/override-plan.ts';
import { OVERRIDE_WEIGHT_MAX, type OverrideState } from '../../../model/services/override.ts';
import { DrainDialog, type DrainReview } from '../../fleet/drain-dialog.tsx';
import { type DrainSnapshot, planDrain } from '../../fleet/drain-review.ts';
import { type Commands, formatDeleteCommands, formatSaveCommands } from '../../store/commands.ts';
import { t } from '../../text/text.ts';
import { getInstanceLabel } from './instance-label.ts';

export interface OverrideRequest {
  readonly kind: 'stop' | 'use' | 'weight';
  /** For `stop`, the option that is initially selected. */
  readonly state?: OverrideState;
  /** The affected instances, all from the same service. */
  readonly instances: readonly InstanceStatus[];
}

export interface OverrideDialogProps {
  /** Service name. */
  readonly name: string;
  readonly request: OverrideRequest;
  /** All instances of the service. */
  readonly instances: readonly InstanceStatus[];
  readonly onClose: () => void;
}

export function OverrideDialog({ name, request, instances: all, onClose }: OverrideDialogProps): JSX.Element {
  const { kind, instances } = request;
  const [decision, setDecision] = useState(request.state ?? 'draining');
  const [weight, setWeight] = useState(String(instances[0]!.override.weight ?? instances[0]!.weight ?? 1));
  // Like `service drain --all`, a drain of several instances outlasts their containers.
  const drain = instances.length === 1 ? CONTAINER_DRAIN_EDIT : DRAIN_EDIT;
  const edits: Record<OverrideRequest['kind'], Edit> = {
    stop: decision === 'draining' ? drain : MAINTENANCE_EDIT,
    use: RESUME_EDIT,
    weight: { weight: weight.trim() === '' ? undefined : Number(weight) },
  };
  return (
    <DrainDialog
      {...getDialogLabels(request, name, getInstanceLabel(instances[0]!, all), decision)}
      service={name}
      isDestructive={kind === 'stop'}
      focusesReason={kind !== 'weight'}
      review={(snapshot) => reviewEdit(snapshot, name, instances, edits[kind])}
      commands={formatCommands}
      onClose={onClose}
    >
      {kind === 'stop' ? <StopModePicker decision={decision} onChoose={setDecision} /> : null}
      {kind === 'weight' ? (
        <label class="typed">
          {t('Weight (leave blank for the default)')}
          <input
            class="field"
            type="number"
            min={0}
            max={OVERRIDE_WEIGHT_MAX}
            value={weight}
            autofocus
            onInput={(event) => setWeight(event.currentTarget.value)}
          />
        </label>
      ) : null}
    </DrainDialog>
  );
}

function reviewEdit(snapshot: DrainSnapshot, name: string, chosen: readonly InstanceStatus[], edit: Edit): DrainReview {
  const ids = new Set(chosen.map(({ id }) => id));
  const targets = (snapshot.services.find((each) => each.name === name)?.instances ?? []).filter(({ id }) =>
    ids.has(id),
  );
  const plan = planDrain(snapshot, targets, edit, 'weight' in edit ? edit.weight === 0 : !edit.isResume);
  const { results, writes, outages } = plan;
  if (targets.length === 0) return { ...plan, notes: [], rejection: t('The instance is no longer registered.') };
  if (edit === RESUME_EDIT) {
    const node = results.find(({ drainedNode }) => drainedNode !== undefined)?.drainedNode;
    if (node !== undefined) {
      const note = t('The instances on {name} stay drained until you resume it.', { name: node });
      return { ...plan, notes: [note], rejection: writes.length === 0 ? note : undefined };
    }
    const note = results.some(({ after }) => after.state === 'maintenance')
      ? t('This ends the drain. The maintenance continues until you resume again.')
      : t('A resumed instance receives traffic as soon as it is healthy.');
    return { ...plan, notes: [note] };
  }
  const endsWithContainer =
    edit === CONTAINER_DRAIN_EDIT &&
    writes.some(({ key, value }) => key.startsWith(DRAINS_PREFIX) && value?.includes('"container"'));
  return {
    ...plan,
    notes: endsWithContainer ? [t('The drain also ends when a new container replaces this one.')] : [],
    // Maintenance is a deliberate outage.
    typed: outages.length > 0 && edit !== MAINTENANCE_EDIT ? name : undefined,
  };
}

function formatCommands(
  review: DrainReview | undefined,
  reason: string,
  snapshot: DrainSnapshot | undefined,
): Commands {
  const commands = (review?.writes ?? []).map(({ key, value }) => {
    const modRevision = snapshot?.entries.get(key)?.modRevision ?? 0;
    return value === undefined
      ? formatDeleteCommands(key, modRevision, reason)
      : formatSaveCommands(key, value, modRevision, reason);
  });
  const join = (pick: keyof Commands) => commands.map((each) => each[pick]).join('\n');
  return { rosterctl: join('rosterctl'), curl: join('curl'), TypeScript: join('TypeScript') };
}

function StopModePicker({
  decision,
  onChoose,
}: {
  decision: OverrideState;
  onChoose: (decision: OverrideState) => void;
}): JSX.Element {
  const choice = (value: OverrideState, text: string) => (
    <label>
      <input type="radio" name="how" checked={decision === value} onChange={() => onChoose(value)} /> {text}
    </label>
  );
  return (
    <fieldset class="how">
      <legend class="soft">{t('Instances receive no new traffic until you resume them.')}</legend>
      {choice('draining', t('Drain: let in-flight requests finish'))}
      {choice('maintenance', t('Maintenance: mark as out of service for planned work'))}
    </fieldset>
  );
}

function getDialogLabels(
  { kind, instances }: OverrideRequest,
  name: string,
  place: string,
  decision: OverrideState,
): { title: string; button: string } {
  const values = { name, place, n: instances.length };
  const isOne = instances.length === 1;
  if (kind === 'weight') return { title: t('Set the weight of {name} on {place}', values), button: t('Save') };
  if (kind === 'use') {
    const title = isOne ? t('Resume {name} on {place}?', values) : t('Resume {n} instances of {name}?', values);
    return { title, button: t('Resume') };
  }
  const title = isOne
    ? t('Stop traffic to {name} on {place}?', values)
    : t('Stop traffic to all {n} instances of {name}?', values);
  return { title, button: decision === 'draining' ? t('Drain') : t('Start maintenance') };
}
