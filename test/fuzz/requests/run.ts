// Sends hostile requests to brokers in this process, and exits with 1 if any reaches a bug:
//   node test/fuzz/requests/run.ts kafka|http FIRST_SEED SEEDS [ROUNDS]
// A round covers every API version or route. A Kafka seed replays exactly.
import { fuzzHttp } from './http.ts'
import { fuzzKafka } from './kafka.ts'

const [kind, first = '0', seeds = '4', rounds = '5'] = process.argv.slice(2)
const fuzz = kind === 'http' ? fuzzHttp : fuzzKafka
for (let seed = Number(first); seed < Number(first) + Number(seeds); seed++) {
  try {
    const { sent, answered, bugs } = await fuzz(seed, Number(rounds))
    console.info(JSON.stringify({ seed, sent: sent.size, answered: answered.size }))
    for (const bug of bugs.slice(0, 5)) console.info(bug.slice(0, 800))
    if (bugs.length > 0) process.exitCode = 1
  } catch (error) {
    console.info(`seed ${seed}:`, error)
    process.exitCode = 1
  }
}
