// The composition root of the thread that parses and compares schemas for the registry.
import { serveJobs } from '../../platform/process/threads.ts'
import { analyse } from './core/registry/analysis.ts'

serveJobs(analyse)
