/** Controls for adding and removing members, promoting learners, and transferring leadership. */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { Confirm } from '../../components/confirm.tsx';
import { CopyAs } from '../../components/copy-as.tsx';
import { WriteError } from '../../components/error-message.tsx';
import { formatCallCommands, type GatewayCall } from '../../store/call-commands.ts';
import type { ClusterMember } from '../../store/cluster.ts';
import { rpc, session } from '../../store/session.ts';
import { t } from '../../text/text.ts';

type Change = 'remove' | 'promote' | 'lead';

const toDecimal = (id: string) => BigInt(`0x${id}`).toString();

const CALLS: Readonly<Record<Change, (id: string) => GatewayCall>> = {
  remove: (id) => ({ path: 'cluster/member/remove', request: { ID: toDecimal(id) } }),
  promote: (id) => ({ path: 'cluster/member/promote', request: { ID: toDecimal(id) } }),
  lead: (id) => ({ path: 'maintenance/transfer-leadership', request: { targetID: toDecimal(id) } }),
};

const buildAddMemberCall = (url: string): GatewayCall => ({
  path: 'cluster/member/add',
  request: { peerURLs: [url], isLearner: true },
});

export interface MemberChangesProps {
  readonly members: readonly ClusterMember[];
  readonly onChanged: () => void;
}

export function MemberChanges({ members, onChanged }: MemberChangesProps): JSX.Element {
  const [error, setError] = useState<unknown>();
  const [pending, setPending] = useState<{ readonly change: Change; readonly member: ClusterMember }>();
  const run = ({ path, request }: GatewayCall) =>
    void rpc(path, request).then(
      () => {
        setError(undefined);
        onChanged();
      },
      (reason: unknown) => setError(reason),
    );
  const isLeader = members.find(({ role }) => role === 'leader')?.id === session.value?.memberId;
  return (
    <div class="block changes">
      {error === undefined ? null : <WriteError what={t('Failed to change the cluster membership.')} error={error} />}
      <ul>
        {members.map((member) => (
          <li key={member.id}>
            <span class="clip">{member.name || member.id}</span>
            {member.role === 'learner' ? (
              <button type="button" class="link" onClick={() => setPending({ change: 'promote', member })}>
                {t('Promote to voter…')}
              </button>
            ) : null}
            {member.role === 'follower' && isLeader ? (
              <button type="button" class="link" onClick={() => setPending({ change: 'lead', member })}>
                {t('Transfer leadership…')}
              </button>
            ) : null}
            <button type="button" class="link" onClick={() => setPending({ change: 'remove', member })}>
              {t('Remove…')}
            </button>
          </li>
        ))}
      </ul>
      <form
        class="acts"
        onSubmit={(event) => {
          event.preventDefault();
          run(buildAddMemberCall(new FormData(event.currentTarget).get('url') as string));
          event.currentTarget.reset();
        }}
      >
        <input
          class="field mono"
          name="url"
          type="url"
          required
          placeholder="http://10.0.0.4:2380"
          aria-label={t('Peer URL of the new member')}
        />
        <button type="submit" class="btn">
          {t('Add learner')}
        </button>
        <CopyAs requiresInput commands={(form) => formatCallCommands(buildAddMemberCall(form.get('url') as string))} />
      </form>
      <p class="soft">
        {t('After adding a learner, start it with --initial-cluster-state existing, then promote it to a voter.')}
      </p>
      {pending === undefined ? null : (
        <ConfirmChange
          {...pending}
          onConfirm={() => run(CALLS[pending.change](pending.member.id))}
          onClose={() => setPending(undefined)}
        />
      )}
    </div>
  );
}

interface ConfirmChangeProps {
  readonly change: Change;
  readonly member: ClusterMember;
  readonly onConfirm: () => void;
  readonly onClose: () => void;
}

function ConfirmChange({ change, member, onConfirm, onClose }: ConfirmChangeProps): JSX.Element {
  const name = member.name || member.id;
  const common = { commands: () => formatCallCommands(CALLS[change](member.id)), onConfirm, onClose };
  if (change === 'promote') {
    return (
      <Confirm
        {...common}
        harmless
        title={t('Promote {name} to a voting member?', { name })}
        button={t('Promote to voter')}
      >
        <p class="soft named">{t('The member will count toward quorum.')}</p>
      </Confirm>
    );
  }
  if (change === 'lead') {
    return (
      <Confirm
        {...common}
        harmless
        title={t('Transfer leadership to {name}?', { name })}
        button={t('Transfer leadership')}
      >
        <p class="soft named">{t('Writes pause briefly during the transfer.')}</p>
      </Confirm>
    );
  }
  return (
    <Confirm {...common} title={t('Remove {name}?', { name })} button={t('Remove')} typed={name}>
      <p class="soft named">{t('The member will shut down, and its data directory cannot be reused.')}</p>
    </Confirm>
  );
}
