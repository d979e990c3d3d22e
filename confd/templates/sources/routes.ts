/** The data of the `routes` and `certificates` functions. Shared by both template languages. */

export type RouteServer = {
  readonly name: string;
  readonly endpoint: string;
  readonly instanceId: string;
  readonly ip: string;
  readonly port: number;
  readonly weight: number;
};

export type SiteRouteOptions = {
  readonly grpc: boolean;
  readonly https: boolean;
  readonly sticky: boolean;
  readonly timeoutMs: number;
  readonly snippets: readonly string[];
  readonly isInvalid: boolean;
};

/** How a route's requests are split during a canary analysis. */
export type RouteCanary = {
  readonly servers: readonly RouteServer[];
  readonly baseline: readonly RouteServer[];
  /** A request goes to the canaries if it draws a lower number, or if its random hexadecimal ID starts with `drawPattern`. */
  readonly threshold: number;
  readonly drawPattern: string;
  /** So does a request whose cookie of this name has the value `token`. */
  readonly cookie: string;
  readonly token: string;
  /** Values of `Set-Cookie`. */
  readonly pinCookie: string;
  readonly unpinCookie: string;
};

export type SiteRoute = {
  readonly path: string;
  readonly pattern: string;
  readonly strip: boolean;
  readonly service: string;
  readonly upstream: string;
  readonly inherited: boolean;
  readonly servers: readonly RouteServer[];
  readonly weightedEndpoints: string;
  readonly name: string;
  readonly options: SiteRouteOptions | false;
  readonly redirect: string;
  readonly maintenance: boolean;
  /** Only for the built-in templates and their copies. */
  readonly canary: RouteCanary | false;
};

export type RoutedSite = {
  readonly host: string;
  readonly pattern: string;
  readonly exact: boolean;
  readonly certificate: string;
  readonly digest: string;
  readonly routesDigest: string;
  readonly routes: readonly SiteRoute[];
};

/** A port that TCP routes may claim. Only for the built-in templates and their copies. */
export type RoutedPort = {
  readonly port: number;
  /** The route for this port. */
  readonly name: string;
  readonly upstream: string;
  readonly isClaimed: boolean;
  /** Whether it has no servers because its instances have the load balancer's own addresses. */
  readonly isLoop: boolean;
  readonly servers: readonly RouteServer[];
};

export type CertificateSet = {
  readonly directory: string;
  readonly digest: string;
};

export interface RouteSource {
  /** In matching order. A route that depends on options has no servers here, because a template may ignore them. */
  sites(): readonly RoutedSite[];
  sitesWithOptions(): readonly RoutedSite[];
  ports(): readonly RoutedPort[];
  /** Undefined if there is no usable certificate. */
  certificates(): CertificateSet | undefined;
  /** The certificate file for each DNS name. A host that is better served by its wildcard is omitted. */
  certificateChoices(): ReadonlyMap<string, string>;
}

/** The steps that converting the sites is charged. */
export function countRouteSteps(sites: readonly RoutedSite[]): number {
  return sites.flatMap(({ routes }) => routes).reduce((steps, { servers }) => steps + 4 + servers.length, 0);
}
