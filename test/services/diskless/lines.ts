// A fixture whose cluster is the first of several histories.
import { Line } from '../../simulator/histories/line.ts'
import { PROMPT, withFixture, type Fixture, type FixtureOptions } from './support.ts'

/** The settings of a tiered topic that is not diskless. */
export const TIERED = { ...PROMPT, 'storage.mode': 'disk', 'remote.storage.enable': 'true' }

const QUICK = { 'diskless.collect.interval.ms': '1000' }

/** Runs a story, by default on a single broker. */
export const withLine = (
  options: FixtureOptions,
  story: (line: Line, site: Fixture) => Promise<void>,
) =>
  withFixture(
    { brokers: 1, replicas: 1, ...options, settings: { ...QUICK, ...options.settings } },
    (site) =>
      story(new Line(site.cluster, { topics: [site.topic], kept: new Set(), count: 0 }), site),
  )

/** Stops the original for a copy of its disks, and starts it again. */
export async function coldCopy(line: Line): Promise<Line> {
  await line.stop()
  const copy = line.fork()
  await line.start()
  return copy
}
