/** `muninn tool rules test`: runs files of unit tests and reports on them. */
import { dirname } from "node:path";
import type { RE2JS } from "re2js";
import { pushAll } from "../../../base/arrays.ts";
import { errorMessage } from "../../../base/errors.ts";
import type { FileSystem } from "../../../base/file-system.ts";
import { defaultConfig } from "../../../config/defaults.ts";
import { parseNamespaceFile, type RuleParseOptions } from "../../../ruler/rules/parse.ts";
import { quoted } from "../../../ruler/rules/subject.ts";
import type { ParsedRules } from "../../../ruler/rules/tree-reader.ts";
import type { RuleGroup } from "../../../ruler/rules/types.ts";
import { RULE_FILE_BYTES_MAX } from "../../../ruler/rules/yaml-tree.ts";
import { runTest } from "../../../ruler/unit-test/run-test.ts";
import { parseTestFile } from "../../../ruler/unit-test/test-file.ts";
import { CommandError, type CommandMachine, EXIT, type ExitCode } from "../../command.ts";
import { glob } from "./glob.ts";
import { type FileResult, junitXml } from "./junit.ts";

export interface TestOptions {
  readonly rules: RuleParseOptions & Required<Pick<RuleParseOptions, "parseOptions">>;
  readonly delayedNameRemoval: boolean;
  /** Only the tests whose name matches one of these. */
  readonly run: readonly RE2JS[] | undefined;
  readonly debug: boolean;
  readonly junitFile: string | undefined;
}

export async function testFiles(
  files: readonly string[],
  options: TestOptions,
  machine: CommandMachine,
): Promise<ExitCode> {
  const results: FileResult[] = [];
  const unmatched = new Set(options.run);
  const isChosen = (name: string): boolean => {
    const matching = options.run?.filter((pattern) => pattern.test(name));
    for (const pattern of matching ?? []) unmatched.delete(pattern);
    return matching?.length !== 0;
  };
  let status: ExitCode = EXIT.ok;
  for (const file of files) {
    const result = await testFile(file, isChosen, options, machine);
    results.push(result);
    const { problems, tests } = result;
    const failed = tests.filter(({ failures }) => failures.length > 0);
    if (problems.length + failed.length > 0) status = EXIT.refused;
    for (const problem of problems) machine.out(problem);
    for (const { name, failures } of failed) {
      machine.out(`Test ${quoted(name)} failed:`);
      for (const failure of failures) machine.out(failure);
    }
    if (problems.length > 0) machine.out(`FAILED ${file}: no test could run`);
    else if (failed.length > 0)
      machine.out(`FAILED ${file}: ${failed.length} of ${tests.length} tests`);
    else if (tests.length === 0) machine.out(`SKIPPED ${file}: no test matches --run`);
    else machine.out(`SUCCESS ${file}: ${tests.length} ${tests.length === 1 ? "test" : "tests"}`);
  }
  for (const pattern of unmatched)
    machine.out(`FAILED: no test matches --run=${pattern.pattern()}`);
  if (unmatched.size > 0) status = EXIT.refused;
  if (options.junitFile !== undefined) {
    await machine.fileSystem
      .writeFileAtomic(options.junitFile, Buffer.from(junitXml(results)))
      .catch((error: unknown) => {
        throw new CommandError(`--junit: ${errorMessage(error)}`);
      });
  }
  return status;
}

async function testFile(
  path: string,
  isChosen: (name: string) => boolean,
  options: TestOptions,
  { fileSystem, clock, err }: CommandMachine,
): Promise<FileResult> {
  const problems: string[] = [];
  const tests: FileResult["tests"][number][] = [];
  const result = { file: path, problems, tests };
  const warn = (text: string): void => err(`warning: ${text}`);
  const load = async <Value>(
    name: string,
    parse: (bytes: Uint8Array) => ParsedRules<Value>,
  ): Promise<Value | undefined> => {
    const parsed = await read(name, fileSystem).then(parse, (error: unknown) => {
      return { ok: false, problems: [`${name}: ${errorMessage(error)}`] } as const;
    });
    if (!parsed.ok) {
      pushAll(problems, parsed.problems);
      return undefined;
    }
    for (const text of parsed.warnings) warn(text);
    return parsed.value;
  };
  const file = await load(path, (bytes) => parseTestFile(bytes, path));
  if (file === undefined) return result;
  const ruleFiles = new Set<string>();
  for (const pattern of file.ruleFiles) {
    try {
      const found = await glob(dirname(path), pattern, fileSystem);
      if (found.length === 0) problems.push(`${path}: no rule file matches ${quoted(pattern)}`);
      for (const one of found) ruleFiles.add(one);
    } catch (error) {
      problems.push(`${path}: rule_files: ${quoted(pattern)}: ${errorMessage(error)}`);
    }
  }
  const chosen = [...file.tests.entries()].filter(([, { name }]) => isChosen(name));
  if (file.tests.length === 0) problems.push(`${path}: the file has no tests`);
  if (chosen.length === 0) return result;
  const groups: RuleGroup[] = [];
  for (const fileName of ruleFiles) {
    const found = await load(fileName, (bytes) =>
      parseNamespaceFile(bytes, "", { ...options.rules, fileName }),
    );
    for (const namespace of found ?? []) pushAll(groups, namespace.groups);
  }
  if (problems.length > 0) return result;
  const { delayedNameRemoval, rules } = options;
  const { limits } = defaultConfig();
  const context = {
    file,
    groups,
    clock,
    limits,
    warn,
    delayedNameRemoval,
    parseOptions: rules.parseOptions,
  };
  const alertNames = new Set(
    groups.flatMap(({ rules }) => rules.flatMap((one) => (one.kind === "alert" ? one.name : []))),
  );
  for (const [at, test] of chosen) {
    for (const { alertName, place } of test.alertCases) {
      if (alertName !== "" && !alertNames.has(alertName))
        warn(`${place}: no rule file has the alert ${quoted(alertName)}, so it can never fire`);
    }
    const name = test.name || `unnamed#${at}`;
    if (options.debug) err(`Series of test ${quoted(name)}, as value@seconds:`);
    const debug = options.debug ? err : undefined;
    tests.push({ name, failures: await runTest(test, { ...context, debug }) });
  }
  return result;
}

async function read(path: string, fileSystem: FileSystem): Promise<Uint8Array> {
  const { sizeBytes } = await fileSystem.stat(path);
  if (sizeBytes <= RULE_FILE_BYTES_MAX) return await fileSystem.readFile(path, RULE_FILE_BYTES_MAX);
  throw new Error(`the file is larger than ${RULE_FILE_BYTES_MAX} bytes`);
}
