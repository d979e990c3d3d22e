/**
 * An interval tree of half-open key ranges [start, end) with attached items. Finds all ranges that contain a key in
 * O(log n) plus the number of results. Implemented as an AVL tree ordered by start and end, in which each node stores
 * the greatest end in its subtree.
 */
import { assert } from '../util/assert.ts';
import type { ByteString } from '../util/bytes.ts';

/** Sentinel end for an open-ended range. Never the end of a bounded range. */
export const OPEN_END = '\0';

class Node<T> {
  readonly start: ByteString;
  readonly end: ByteString;
  /** The items attached to exactly this range. */
  readonly items = new Set<T>();
  /** The greatest `end` in this subtree. */
  endMax: ByteString;
  height = 1;
  left: Node<T> | undefined;
  right: Node<T> | undefined;

  constructor(start: ByteString, end: ByteString) {
    this.start = start;
    this.end = end;
    this.endMax = end;
  }
}

type Child<T> = Node<T> | undefined;

export class IntervalTree<T> {
  #root: Child<T>;
  /** Scratch field: the node that the current `add` found or created. */
  #target: Child<T>;
  #rangeCount = 0;

  /** The number of distinct ranges. */
  get rangeCount(): number {
    return this.#rangeCount;
  }

  /** Attaches `item` to [start, end). `end` is {@link OPEN_END} or greater than `start`. */
  add(start: ByteString, end: ByteString, item: T): void {
    assert(end === OPEN_END || start < end, 'a range must not be empty');
    this.#root = this.#insert(this.#root, start, end);
    this.#target!.items.add(item);
    this.#target = undefined;
  }

  /** Detaches `item`, which must be attached to this range. */
  delete(start: ByteString, end: ByteString, item: T): void {
    let node = this.#root;
    while (node !== undefined) {
      const order = compareRange(start, end, node);
      if (order === 0) break;
      node = order < 0 ? node.left : node.right;
    }
    assert(node !== undefined, 'nothing is attached to this range');
    assert(node.items.delete(item), 'the item is not attached to this range');
    if (node.items.size > 0) return;
    this.#root = remove(this.#root, node);
    this.#rangeCount--;
  }

  /** Appends the items of every range that contains `key` to `into`. */
  match(key: ByteString, into: T[]): void {
    if (this.#root !== undefined) collectMatches(this.#root, key, into);
  }

  /** Adds all attached items to `into`. */
  collectAll(into: T[]): void {
    const stack: Node<T>[] = this.#root === undefined ? [] : [this.#root];
    for (let node = stack.pop(); node !== undefined; node = stack.pop()) {
      for (const item of node.items) into.push(item);
      if (node.left !== undefined) stack.push(node.left);
      if (node.right !== undefined) stack.push(node.right);
    }
  }

  /** Whether any range contains `key`. */
  covers(key: ByteString): boolean {
    return covers(this.#root, key);
  }

  #insert(node: Child<T>, start: ByteString, end: ByteString): Node<T> {
    if (node === undefined) {
      this.#rangeCount++;
      this.#target = new Node<T>(start, end);
      return this.#target;
    }
    const order = compareRange(start, end, node);
    if (order === 0) this.#target = node;
    else if (order < 0) node.left = this.#insert(node.left, start, end);
    else node.right = this.#insert(node.right, start, end);
    return balance(node);
  }
}

function collectMatches<T>(node: Node<T>, key: ByteString, into: T[]): void {
  const { left, right } = node;
  if (left !== undefined && isBeforeEnd(key, left.endMax)) collectMatches(left, key, into);
  if (key < node.start) return;
  if (isBeforeEnd(key, node.end)) for (const item of node.items) into.push(item);
  if (right !== undefined && isBeforeEnd(key, right.endMax)) collectMatches(right, key, into);
}

function covers<T>(node: Child<T>, key: ByteString): boolean {
  // If a range in the left subtree ends after the key but also starts after it, then so do all ranges in the right
  // subtree.
  let at = node;
  while (at !== undefined) {
    if (at.start <= key && isBeforeEnd(key, at.end)) return true;
    at = at.left !== undefined && isBeforeEnd(key, at.left.endMax) ? at.left : at.right;
  }
  return false;
}

function isBeforeEnd(key: ByteString, end: ByteString): boolean {
  return end === OPEN_END || key < end;
}

function maxEnd(a: ByteString, b: ByteString): ByteString {
  if (a === OPEN_END || b === OPEN_END) return OPEN_END;
  return a > b ? a : b;
}

function compareRange<T>(start: ByteString, end: ByteString, node: Node<T>): number {
  if (start !== node.start) return start < node.start ? -1 : 1;
  if (end === node.end) return 0;
  return end < node.end ? -1 : 1;
}

function getHeight<T>(node: Child<T>): number {
  return node === undefined ? 0 : node.height;
}

function updateNodeMetadata<T>(node: Node<T>): void {
  node.height = 1 + Math.max(getHeight(node.left), getHeight(node.right));
  let endMax = node.end;
  if (node.left !== undefined) endMax = maxEnd(endMax, node.left.endMax);
  if (node.right !== undefined) endMax = maxEnd(endMax, node.right.endMax);
  node.endMax = endMax;
}

/** Restores the AVL invariant at `node`, whose subtrees satisfy it. Returns the new root of the subtree. */
function balance<T>(node: Node<T>): Node<T> {
  const balanceFactor = getHeight(node.left) - getHeight(node.right);
  if (balanceFactor > 1) {
    const left = node.left!;
    if (getHeight(left.left) < getHeight(left.right)) node.left = rotateLeft(left);
    return rotateRight(node);
  }
  if (balanceFactor < -1) {
    const right = node.right!;
    if (getHeight(right.right) < getHeight(right.left)) node.right = rotateRight(right);
    return rotateLeft(node);
  }
  updateNodeMetadata(node);
  return node;
}

function rotateLeft<T>(node: Node<T>): Node<T> {
  const pivot = node.right!;
  node.right = pivot.left;
  pivot.left = node;
  updateNodeMetadata(node);
  updateNodeMetadata(pivot);
  return pivot;
}

function rotateRight<T>(node: Node<T>): Node<T> {
  const pivot = node.left!;
  node.left = pivot.right;
  pivot.right = node;
  updateNodeMetadata(node);
  updateNodeMetadata(pivot);
  return pivot;
}

function remove<T>(root: Child<T>, target: Node<T>): Child<T> {
  assert(root !== undefined, 'the node is not in this tree');
  if (root === target) {
    if (root.left === undefined) return root.right;
    if (root.right === undefined) return root.left;
    // Move the successor node itself rather than its contents, so that node references stay valid.
    let successor = root.right;
    while (successor.left !== undefined) successor = successor.left;
    const right = remove(root.right, successor);
    successor.left = root.left;
    successor.right = right;
    return balance(successor);
  }
  if (compareRange(target.start, target.end, root) < 0) root.left = remove(root.left, target);
  else root.right = remove(root.right, target);
  return balance(root);
}
