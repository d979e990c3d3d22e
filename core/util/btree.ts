/**
 * A counted B+tree keyed by byte strings: an ordered map that can also count the keys in a range in O(log n). Must not
 * be modified while a cursor or scan is in use.
 */
import { assert } from './assert.ts';
import type { ByteString } from './bytes.ts';

/** Maximum number of keys in a leaf, or children in an inner node. */
const NODE_WIDTH_MAX = 64;
/** A node smaller than this is merged with a sibling or borrows from it. */
const NODE_WIDTH_MIN = NODE_WIDTH_MAX / 4;

class Leaf<V> {
  readonly leaf = true;
  keys: ByteString[];
  values: V[];
  next: Leaf<V> | undefined;

  constructor(keys: ByteString[], values: V[], next: Leaf<V> | undefined) {
    this.keys = keys;
    this.values = values;
    this.next = next;
  }

  get count(): number {
    return this.keys.length;
  }

  get width(): number {
    return this.keys.length;
  }
}

class InnerNode<V> {
  readonly leaf = false;
  /** `bounds[i]` separates child i (smaller keys) from child i + 1 (this key and greater ones). */
  bounds: ByteString[];
  children: Node<V>[];
  /** The total number of keys in this subtree. */
  count: number;

  constructor(bounds: ByteString[], children: Node<V>[]) {
    this.bounds = bounds;
    this.children = children;
    this.count = sumKeyCounts(children);
  }

  get width(): number {
    return this.children.length;
  }
}

type Node<V> = Leaf<V> | InnerNode<V>;

/** The result of splitting a full node: its right half and that half's smallest key. */
interface Split<V> {
  bound: ByteString;
  right: Node<V>;
}

/** A forward-only cursor over the tree. */
export class BTreeCursor<V> {
  #leaf: Leaf<V> | undefined;
  #index: number;

  /** Called by {@link BTree.cursor} only. */
  constructor(leaf: Leaf<V>, index: number) {
    this.#leaf = leaf;
    this.#index = index;
    this.#skipExhaustedLeaves();
  }

  /** The current key; `undefined` past the last one. */
  get key(): ByteString | undefined {
    return this.#leaf?.keys[this.#index];
  }

  /** The current value. Must not be read past the end. */
  get value(): V {
    assert(this.#leaf !== undefined, 'the cursor is past the end');
    return this.#leaf.values[this.#index]!;
  }

  advance(): void {
    this.#index++;
    this.#skipExhaustedLeaves();
  }

  #skipExhaustedLeaves(): void {
    while (this.#leaf !== undefined && this.#index >= this.#leaf.keys.length) {
      this.#leaf = this.#leaf.next;
      this.#index = 0;
    }
  }
}

export class BTree<V> {
  #root: Node<V> = new Leaf<V>([], [], undefined);
  #lastLeaf: Leaf<V> = this.#root as Leaf<V>;

  get size(): number {
    return this.#root.count;
  }

  /** Returns without searching if `key` is greater than every key in the tree. */
  get(key: ByteString): V | undefined {
    const last = this.lastKey();
    if (last === undefined || key > last) return undefined;
    const leaf = this.#findLeaf(key);
    const at = lowerBound(leaf.keys, key);
    return leaf.keys[at] === key ? leaf.values[at] : undefined;
  }

  has(key: ByteString): boolean {
    const leaf = this.#findLeaf(key);
    return leaf.keys[lowerBound(leaf.keys, key)] === key;
  }

  /** The greatest key; `undefined` in an empty tree. */
  lastKey(): ByteString | undefined {
    return this.#lastLeaf.keys[this.#lastLeaf.keys.length - 1];
  }

  /** Adds or replaces a key. Returns true if it is new. Keys added in ascending order need no search. */
  set(key: ByteString, value: V): boolean {
    const last = this.lastKey();
    const append = last === undefined || key > last;
    const previousCount = this.#root.count;
    const split = this.#insert(this.#root, key, value, append);
    if (split !== undefined) this.#root = new InnerNode<V>([split.bound], [this.#root, split.right]);
    return this.#root.count > previousCount;
  }

  /** Returns true if the key existed. */
  delete(key: ByteString): boolean {
    if (!this.#remove(this.#root, key)) return false;
    if (!this.#root.leaf && this.#root.children.length === 1) this.#root = this.#root.children[0]!;
    return true;
  }

  /** The number of keys less than `key`. */
  rank(key: ByteString): number {
    let node = this.#root;
    let rank = 0;
    while (!node.leaf) {
      const at = upperBound(node.bounds, key);
      for (let i = 0; i < at; i++) rank += node.children[i]!.count;
      node = node.children[at]!;
    }
    return rank + lowerBound(node.keys, key);
  }

  /** Counts the keys in [from, to). An undefined `to` means no upper bound. */
  countRange(from: ByteString, to: ByteString | undefined): number {
    const end = to === undefined ? this.size : this.rank(to);
    return Math.max(0, end - this.rank(from));
  }

  /** A cursor at the first key that is not less than `from`. */
  cursor(from: ByteString): BTreeCursor<V> {
    const leaf = this.#findLeaf(from);
    return new BTreeCursor(leaf, lowerBound(leaf.keys, from));
  }

  /** Visits [from, to) in order until `visit` returns false. An undefined `to` means no upper bound. */
  scan(from: ByteString, to: ByteString | undefined, visit: (key: ByteString, value: V) => boolean): void {
    let leaf: Leaf<V> | undefined = this.#findLeaf(from);
    let at = lowerBound(leaf.keys, from);
    for (; leaf !== undefined; leaf = leaf.next, at = 0) {
      const { keys, values } = leaf;
      for (; at < keys.length; at++) {
        const key = keys[at]!;
        if (to !== undefined && key >= to) return;
        if (!visit(key, values[at]!)) return;
      }
    }
  }

  #findLeaf(key: ByteString): Leaf<V> {
    let node = this.#root;
    while (!node.leaf) node = node.children[upperBound(node.bounds, key)]!;
    return node;
  }

  #insert(node: Node<V>, key: ByteString, value: V, append: boolean): Split<V> | undefined {
    if (node.leaf) return this.#insertIntoLeaf(node, key, value, append);
    const at = append ? node.children.length - 1 : upperBound(node.bounds, key);
    const child = node.children[at]!;
    const previousCount = child.count;
    const split = this.#insert(child, key, value, append);
    if (split === undefined) {
      node.count += child.count - previousCount;
      return undefined;
    }
    node.count++;
    node.bounds.splice(at, 0, split.bound);
    node.children.splice(at + 1, 0, split.right);
    return node.children.length > NODE_WIDTH_MAX ? splitInner(node, append) : undefined;
  }

  #insertIntoLeaf(leaf: Leaf<V>, key: ByteString, value: V, append: boolean): Split<V> | undefined {
    const { keys, values } = leaf;
    if (append) {
      keys.push(key);
      values.push(value);
    } else {
      const at = lowerBound(keys, key);
      if (keys[at] === key) {
        values[at] = value;
        return undefined;
      }
      insertAt(keys, at, key);
      insertAt(values, at, value);
    }
    if (keys.length <= NODE_WIDTH_MAX) return undefined;
    // When appending, split at the end so that ascending inserts leave full leaves rather than half-empty ones.
    const cut = append ? NODE_WIDTH_MAX : NODE_WIDTH_MAX >> 1;
    const right = new Leaf<V>(keys.splice(cut), values.splice(cut), leaf.next);
    leaf.next = right;
    if (this.#lastLeaf === leaf) this.#lastLeaf = right;
    return { bound: right.keys[0]!, right };
  }

  #remove(node: Node<V>, key: ByteString): boolean {
    if (node.leaf) {
      const at = lowerBound(node.keys, key);
      if (node.keys[at] !== key) return false;
      node.keys.splice(at, 1);
      node.values.splice(at, 1);
      return true;
    }
    const at = upperBound(node.bounds, key);
    const child = node.children[at]!;
    if (!this.#remove(child, key)) return false;
    node.count--;
    if (child.width < NODE_WIDTH_MIN && node.children.length > 1) this.#rebalance(node, at === 0 ? 0 : at - 1);
    return true;
  }

  /** Merges children `at` and `at + 1`, or redistributes their contents evenly if they do not fit in one node. */
  #rebalance(parent: InnerNode<V>, index: number): void {
    const left = parent.children[index]!;
    const right = parent.children[index + 1]!;
    if (left.leaf) {
      assert(right.leaf, 'leaves lie at one depth');
      const keys = left.keys.concat(right.keys);
      const values = left.values.concat(right.values);
      const cut = keys.length <= NODE_WIDTH_MAX ? keys.length : keys.length >> 1;
      right.keys = keys.splice(cut);
      right.values = values.splice(cut);
      left.keys = keys;
      left.values = values;
      if (right.keys.length > 0) {
        parent.bounds[index] = right.keys[0]!;
        return;
      }
      left.next = right.next;
      if (this.#lastLeaf === right) this.#lastLeaf = left;
    } else {
      assert(!right.leaf, 'leaves lie at one depth');
      const bounds = [...left.bounds, parent.bounds[index]!, ...right.bounds];
      const children = left.children.concat(right.children);
      const cut = children.length <= NODE_WIDTH_MAX ? children.length : children.length >> 1;
      if (cut < children.length) {
        parent.bounds[index] = bounds[cut - 1]!;
        setChildren(right, bounds.slice(cut), children.slice(cut));
        setChildren(left, bounds.slice(0, cut - 1), children.slice(0, cut));
        return;
      }
      setChildren(left, bounds, children);
    }
    parent.bounds.splice(index, 1);
    parent.children.splice(index + 1, 1);
  }
}

function setChildren<V>(node: InnerNode<V>, bounds: ByteString[], children: Node<V>[]): void {
  node.bounds = bounds;
  node.children = children;
  node.count = sumKeyCounts(children);
}

function splitInner<V>(node: InnerNode<V>, append: boolean): Split<V> {
  // Never leave an inner node with a single child: a leaf must always have a sibling to merge with.
  const cut = append ? NODE_WIDTH_MAX - 1 : (NODE_WIDTH_MAX + 1) >> 1;
  const bound = node.bounds[cut - 1]!;
  const right = new InnerNode<V>(node.bounds.splice(cut), node.children.splice(cut));
  node.bounds.pop();
  node.count -= right.count;
  return { bound, right };
}

function sumKeyCounts<V>(children: readonly Node<V>[]): number {
  let count = 0;
  for (const child of children) count += child.count;
  return count;
}

/** Like splice, without creating the array that splice returns. */
function insertAt<T>(list: T[], index: number, item: T): void {
  list.push(item);
  for (let i = list.length - 1; i > index; i--) list[i] = list[i - 1]!;
  list[index] = item;
}

/** The index of the first key that is not less than `key`. */
function lowerBound(keys: readonly ByteString[], key: ByteString): number {
  let low = 0;
  let high = keys.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (keys[middle]! < key) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** The index of the first key that is greater than `key`. */
function upperBound(keys: readonly ByteString[], key: ByteString): number {
  let low = 0;
  let high = keys.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (keys[middle]! <= key) low = middle + 1;
    else high = middle;
  }
  return low;
}
