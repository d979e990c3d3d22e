/** The screens, in navigation order. */
import type { ComponentType } from 'preact';
import { CONFIGURATIONS_PREFIX } from '../model/releases/prefixes.ts';
import type { ProblemKind } from './fleet/problem-text.ts';
import { isRoot, listReadablePrefixes, mayRead, readableRanges } from './store/permissions.ts';

export interface ScreenEntry {
  readonly name: string;
  readonly title: string;
  /** Keyboard shortcut that opens the screen. */
  readonly shortcut: string;
  /** Whether the screen appears in the top bar rather than under "More". */
  readonly first: boolean;
  /** The problem kind whose count appears next to the link. */
  readonly problem?: ProblemKind;
  /** Whether the user has the permissions that the screen needs. */
  readonly allowed: () => boolean;
  readonly load: () => Promise<{ Screen: ComponentType }>;
}

const always = () => true;
const canReadAnything = () => readableRanges.value.length > 0;
/** The store lists leases only for users who may read the keys of every lease. */
const canReadEverything = () => mayRead('');

export const SCREENS: readonly ScreenEntry[] = [
  {
    name: 'overview',
    title: 'Overview',
    shortcut: '1',
    first: true,
    problem: 'store',
    allowed: always,
    load: () => import('./screens/overview/overview.tsx'),
  },
  {
    name: 'services',
    title: 'Services',
    shortcut: '2',
    first: true,
    problem: 'service',
    allowed: always,
    load: () => import('./screens/services/services.tsx'),
  },
  {
    name: 'nodes',
    title: 'Nodes',
    shortcut: '0',
    first: true,
    problem: 'node',
    allowed: always,
    load: () => import('./screens/nodes/nodes.tsx'),
  },
  {
    name: 'keys',
    title: 'Keys',
    shortcut: '3',
    first: true,
    allowed: always,
    load: () => import('./screens/keys/keys.tsx'),
  },
  {
    name: 'releases',
    title: 'Releases',
    shortcut: '4',
    first: true,
    problem: 'rollout',
    allowed: () => listReadablePrefixes(CONFIGURATIONS_PREFIX).length > 0,
    load: () => import('./screens/releases/releases.tsx'),
  },
  {
    name: 'files',
    title: 'Files',
    shortcut: '5',
    first: true,
    problem: 'file',
    allowed: always,
    load: () => import('./screens/files/files.tsx'),
  },
  {
    name: 'watch',
    title: 'Watch',
    shortcut: '6',
    first: false,
    allowed: canReadAnything,
    load: () => import('./screens/watch/watch.tsx'),
  },
  {
    name: 'leases',
    title: 'Leases',
    shortcut: '7',
    first: false,
    allowed: canReadEverything,
    load: () => import('./screens/leases/leases.tsx'),
  },
  {
    name: 'access',
    title: 'Access',
    shortcut: '8',
    first: false,
    allowed: isRoot,
    load: () => import('./screens/access/access.tsx'),
  },
  {
    name: 'tools',
    title: 'Tools',
    shortcut: '9',
    first: false,
    allowed: canReadAnything,
    load: () => import('./screens/tools/tools.tsx'),
  },
];

export function findScreen(name: string): ScreenEntry {
  return SCREENS.find((screen) => screen.name === name) ?? SCREENS[0]!;
}
