/** The nodes in the forms that DNS queries need, computed once per change. */
import { isIP } from 'node:net';
import { worstStatus } from '../../model/services/check-result.ts';
import type { Instance } from '../../model/services/instance.ts';
import { type CatalogNode, SERVER_PORT, SERVER_SERVICE } from '../catalog/node.ts';
import type { NodeDirectory } from '../catalog/nodes.ts';
import { addressHex } from './address-hex.ts';

export class NodeIndex {
  readonly #directory: NodeDirectory | undefined;
  #byAddress: Map<string, CatalogNode> | undefined;
  #servers: Instance[] | undefined;

  constructor(directory: NodeDirectory | undefined) {
    this.#directory = directory;
    directory?.onChange(({ nodes }) => {
      if (nodes.length === 0) return;
      this.#byAddress = undefined;
      this.#servers = undefined;
    });
  }

  /** `hex` is an {@link addressHex}. */
  at(hex: string): CatalogNode | undefined {
    this.#byAddress ??= new Map(this.#withIp().map((node) => [addressHex(node.address), node]));
    return this.#byAddress.get(hex);
  }

  /** The healthy instances of the service `consul`. */
  get servers(): readonly Instance[] {
    this.#servers ??= this.#withIp().filter(isHealthyServer).map(toServerInstance);
    return this.#servers;
  }

  #withIp(): CatalogNode[] {
    return this.#directory?.all().filter(({ address }) => isIP(address) !== 0) ?? [];
  }
}

function isHealthyServer({ isServer, isAlive, isHeld, checks }: CatalogNode): boolean {
  return isServer && (isAlive || isHeld) && worstStatus(checks) !== 'critical';
}

function toServerInstance({ name, address }: CatalogNode): Instance {
  return {
    name: SERVER_SERVICE,
    id: name,
    ip: address,
    port: SERVER_PORT,
    protocol: 'tcp',
    state: 'up',
    weight: 1,
    tags: [],
    attrs: {},
    addresses: {},
  };
}
