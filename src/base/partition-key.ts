// The key of a partition in maps that span several topics.

/** Identifies a partition in a map. `topic` is an id or a name. */
export const partitionKey = (topic: string, index: number): string => `${topic}/${index}`
