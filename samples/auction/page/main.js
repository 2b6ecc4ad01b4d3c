// Starts the parts of the page.

import { startAccount } from "./account.js";
import { startCatalogue } from "./catalogue.js";
import { showTimesLeft } from "./dom.js";
import { startLot } from "./lot.js";

startAccount();
startLot();
startCatalogue();
setInterval(() => showTimesLeft(document), 1000);
