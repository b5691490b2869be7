// Loads a broker's optional services now. An import takes real time, which would change the order
// of simulated events.
import { OPTIONAL } from '../../src/broker/services/optional.ts'

await Promise.all(Object.values(OPTIONAL).map((load) => load()))
