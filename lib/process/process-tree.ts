/**
 * Starts a command in this process's own group, so that it keeps the terminal and receives signals that are sent to
 * the group, and finds its descendants in the process table.
 */
import { type Command, type GroupOptions, ProcessGroup } from './process-group.ts';
import { listProcesses, type ProcessInfo, readProcess, readProcFile } from './process-table.ts';

/**
 * `marker` is an entry of the command's environment, as `NAME=value`, that no unrelated process has. It identifies
 * descendants whose parent has exited, except for daemons, which have left the session.
 */
export function startProcessTree(
  command: Command,
  options: Omit<GroupOptions, 'findMembers'>,
  marker: string,
): ProcessGroup {
  const self = readProcess(process.pid);
  // Without a process table, only a separate group can be signaled as a whole.
  if (self === undefined) return new ProcessGroup(command, options);
  let known: ProcessInfo[] = [];
  const isMember = ({ pid, startTime, session }: ProcessInfo): boolean =>
    known.some((member) => member.pid === pid && member.startTime === startTime) ||
    (session === self.session && readProcFile(pid, 'environ').split('\0').includes(marker));
  const findMembers = (): ProcessInfo[] => {
    const table = listProcesses();
    const members = new Set(table.filter(isMember));
    for (const { pid } of members) for (const child of table) if (child.parent === pid) members.add(child);
    known = [...members];
    return known;
  };
  const group = new ProcessGroup(command, { ...options, findMembers });
  const root = group.pid === undefined ? undefined : readProcess(group.pid);
  if (root !== undefined) known = [root];
  return group;
}
