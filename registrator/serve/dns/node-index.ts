/** Node indexes for DNS queries, rebuilt lazily after each change. */
import { isIP } from 'node:net';
import type { CatalogNode } from '../../../model/fleet/catalog-node.ts';
import { listServerInstances } from '../../../model/fleet/consul-entries.ts';
import { isUsable } from '../../../model/services/catalog.ts';
import type { Instance } from '../../../model/services/instance.ts';
import { addressToHex } from '../../catalog/address-hex.ts';
import type { NodeDirectory } from '../../catalog/nodes.ts';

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

  /** `hex` is an {@link addressToHex}. */
  at(hex: string): CatalogNode | undefined {
    this.#byAddress ??= new Map(this.#listNodesWithIp().map((node) => [addressToHex(node.address), node]));
    return this.#byAddress.get(hex);
  }

  /** The healthy instances of the `consul` service. */
  get servers(): readonly Instance[] {
    this.#servers ??= this.#listNodesWithIp()
      .filter(({ isAlive, isHeld }) => isAlive || isHeld)
      .flatMap(listServerInstances)
      .filter(isUsable);
    return this.#servers;
  }

  #listNodesWithIp(): CatalogNode[] {
    return this.#directory?.listAll().filter(({ address }) => isIP(address) !== 0) ?? [];
  }
}
