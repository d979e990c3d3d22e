/**
 * Decides which Compose project gets a service name that is derived from an image, so that projects with the same image,
 * such as staging and production, do not become one service.
 */

import type { ReportedProblem } from '../../../model/fleet/node-record.ts';
import { groupBy } from '../../../model/grouping.ts';
import type { AgentService } from '../../service/service.ts';

/** Maximum number of remembered names. The least recently used one is forgotten first. */
export const PROJECT_NAMES_MAX = 10_000;

/** A Compose container's request for its image's name. */
export interface ProjectClaim {
  readonly project: string;
  readonly image: string;
  /** Without options. */
  readonly routes: readonly string[];
}

/** The name that containers of an image get if they belong to a project, or else if they declare a route. */
export interface NameEntry {
  readonly image: string;
  readonly kind: 'project' | 'route';
  readonly value: string;
  readonly name: string;
}

const toKey = (image: string, kind: NameEntry['kind'], value: string): string => JSON.stringify([image, kind, value]);

export const formatProjectName = ({ project, image }: ProjectClaim): string => `${project}-${image}`;

export class ProjectNames {
  /** The most recently used entry is last. */
  readonly #entries = new Map<string, NameEntry>();
  readonly #onChange: (entries: readonly NameEntry[]) => void;

  constructor(entries: readonly NameEntry[] = [], onChange: (entries: readonly NameEntry[]) => void = () => {}) {
    for (const entry of entries) this.#remember(entry);
    this.#onChange = onChange;
  }

  get entries(): NameEntry[] {
    return [...this.#entries.values()];
  }

  /** Whether the claim's name has been decided. */
  has({ project, image, routes }: ProjectClaim): boolean {
    return (
      this.#entries.has(toKey(image, 'project', project)) ||
      routes.some((route) => this.#entries.has(toKey(image, 'route', route)))
    );
  }

  /** Returns the name of the claim's container, and reserves it. */
  assign(claim: ProjectClaim): string {
    const { project, image, routes } = claim;
    const own = this.#entries.get(toKey(image, 'project', project))?.name;
    const names = routes.flatMap((route) => this.#entries.get(toKey(image, 'route', route))?.name ?? []);
    const shared = names.find((name) => name === own) ?? names[0];
    // A project that joins another by a route does not own that name, so it leaves when its route changes.
    const name = own === image ? own : (shared ?? own ?? this.#findFreeName(claim));
    this.#record(claim, name, shared === undefined || name === own);
    return name;
  }

  /** A route keeps the name that it was first declared under, because it would not follow to another service. */
  findRouteName({ image }: ProjectClaim, route: string): string | undefined {
    return this.#entries.get(toKey(image, 'route', route))?.name;
  }

  /** Gives the project the name under which it is already registered, even if another project has it too. */
  adopt(claim: ProjectClaim, name: string): void {
    this.#record(claim, name, true);
  }

  /** Returns the first project that has the name. */
  findOwner(name: string): string | undefined {
    return this.#entries.values().find((entry) => entry.kind === 'project' && entry.name === name)?.value;
  }

  #findFreeName(claim: ProjectClaim): string {
    const isFree = (name: string): boolean =>
      !this.#entries
        .values()
        .some((entry) => entry.kind === 'project' && entry.name === name && entry.value !== claim.project);
    if (isFree(claim.image)) return claim.image;
    let name = formatProjectName(claim);
    for (let count = 2; !isFree(name); count++) name = `${formatProjectName(claim)}-${count}`;
    return name;
  }

  #record({ project, image, routes }: ProjectClaim, name: string, isOwner: boolean): void {
    const entries: NameEntry[] = routes.map((value) => ({ image, kind: 'route', value, name }));
    if (isOwner) entries.push({ image, kind: 'project', value: project, name });
    if (entries.filter((entry) => this.#remember(entry)).length > 0) this.#onChange(this.entries);
  }

  /** Returns true if the entry is new. An existing entry keeps its name. */
  #remember(entry: NameEntry): boolean {
    const key = toKey(entry.image, entry.kind, entry.value);
    const known = this.#entries.get(key);
    this.#entries.delete(key);
    this.#entries.set(key, known ?? entry);
    if (this.#entries.size > PROJECT_NAMES_MAX) this.#entries.delete(this.#entries.keys().next().value!);
    return known === undefined;
  }
}

export interface ProjectServices {
  readonly claim: ProjectClaim;
  /** The container's instances that are named after its image. */
  readonly services: readonly AgentService[];
}

export interface NamedProject extends ProjectServices {
  /** The name that the container has in place of its image's. */
  readonly name: string;
}

/** Finds the services that consist of several projects, other than projects that declare the same route. */
export function findMergedProjects(containers: Iterable<ProjectServices>): ReportedProblem[] {
  const instances = [...containers].flatMap(({ claim, services }) => services.map(({ name }) => ({ name, ...claim })));
  return [...groupBy(instances, ({ name }) => name)].flatMap(([name, claims]) => {
    const projects = [...new Set(claims.map(({ project }) => project))].sort();
    const declares = (project: string, route: string): boolean =>
      claims.some((claim) => claim.project === project && claim.routes.includes(route));
    const routes = new Set(claims.flatMap((claim) => claim.routes));
    if (projects.length < 2 || routes.values().some((route) => projects.every((it) => declares(it, route)))) return [];
    const move = routes.size === 0 ? '' : ', and give each of their routes to the new name with "rosterctl route move"';
    return {
      subject: `Compose projects ${projects.join(', ')}`,
      reason: `they are merged into the service ${name}, which is named after their image; set the label roster.name in all but one${move}`,
      services: [name],
    };
  });
}

/** Finds the images' names that have no instance, because their project is gone or was renamed, while another runs the image. */
export function findIdleNames(containers: readonly NamedProject[], names: ProjectNames): ReportedProblem[] {
  return [...groupBy(containers, ({ claim }) => claim.image)].flatMap(([image, alike]) => {
    const owner = names.findOwner(image);
    // Clients of a service with routes do not depend on its name.
    const other = alike.find(({ claim }) => claim.routes.length === 0);
    if (owner === undefined || other === undefined || alike.some(({ name }) => name === image)) return [];
    return {
      subject: `Compose project ${other.claim.project}`,
      reason: `it is registered as ${other.name}, because the name ${image} belongs to the project ${owner}, which does not use it; to choose a name, set the label roster.name`,
      services: [image],
    };
  });
}
