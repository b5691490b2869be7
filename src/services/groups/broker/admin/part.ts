// A list of groups or transactions is spread over their coordinators. Each broker returns its part,
// and says which partitions of the coordinators' topic it has searched. The caller can then tell
// whether the parts add up to the whole.

/** Maximum number of items that one broker adds to a list. */
export const LISTED_MAX = 20_000

/** One broker's part of a list, in any order. */
export interface Part<Item> {
  readonly items: readonly Item[]
  readonly searched: readonly number[]
}
