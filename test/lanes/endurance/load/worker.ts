// The lane's processor. It copies each order to `invoices`, and counts the orders of each customer
// in the table `totals`. The argument holds further options as JSON.
import process from 'node:process'
import { processor } from '../../../../src/process/process.ts'
import { customerOf, type Item } from './tally.ts'

const options = JSON.parse(process.argv[2] ?? '') as object
const app = processor({ ...options, name: 'invoicing', tasks: 2, commitMs: 3000 })
const orders = app.from<Item>('orders')
orders.to('invoices')
orders
  .groupBy(({ value }) => customerOf(value))
  .count('totals')
  .toTable('totals')
await app.run()
