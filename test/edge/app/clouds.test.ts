// Reads archives from non-S3 stores while the brokers are down. Google Cloud Storage is tested in
// test/lanes/stores, because its emulator is not on npm.
import { describeOutage } from './cold.ts'
import { RUNTIMES, workerOnR2 } from './gateways.ts'

const { Node, workerd } = RUNTIMES
describeOutage('azurite', { Node, workerd, 'workerd from an R2 bucket': workerOnR2 })
